/*
Package state holds everything the leader knows, as tables in memory.

Each table is an ordered copy-on-write map (tidwall/btree): Snapshot copies the whole state in constant time, and
readers keep their copy for as long as they like without a lock. There is one writer, the loop's goroutine; rows are
immutable values, replaced and never changed in place.

	durable    specs, versions, groups, roots, instances (but for those that never had an agent), deployments,
	           failures, drains, framework id, last health, ended deployments and instances
	volatile   counts, backoff delays, offer statistics, health and readiness results, the Mesos connection

Every Put and Delete on a durable table is noted in a journal; Flush takes it and yields one Write per touched row,
which is what the store commits. Counters that lists need (Counts) are kept with each Put, never recounted.

# A new table

 1. Its name and the type of its rows in write.go, a field of View with the accessors that readers need, Put and Remove beside
    the others, a case in Load and a line in Durable.
 2. Its copy in State.Snapshot. Without it nothing fails, but readers see the table empty.
 3. In core/store a row of tables (tables.go) with the directory, the key and the decoder, and the type of its rows in
    encodeJSON (codec.go). The first commit of such a row fails without either. doc.go there lists the directories.

A plain ordered map per table is enough: the keys are strings that already order instances by spec, a change costs one path
copy instead of one per index, and accessors are typed.
*/
package state
