/*
Package state holds everything the leader knows, as tables in memory.

Each table is an ordered copy-on-write map (tidwall/btree): Snapshot copies the whole state in constant time, and
readers keep their copy for as long as they like without a lock. There is one writer, the loop's goroutine; rows are
immutable values, replaced and never changed in place.

	durable    specs, versions, groups, roots, instances (but for those that never had an agent), deployments,
	           failures, drains, a mass loss, framework id, last health, ended deployments and instances
	volatile   counts, backoff delays, offer statistics, health and readiness results, the Mesos connection

Every Put and Delete on a durable table is noted in a journal; Flush takes it and yields one Write per touched row,
which is what the store commits. Counters that lists need (Counts) are kept with each Put, never recounted.

# A new table

 1. Its map in View and the copy of it in State.Snapshot (state.go); TestSnapshotCopiesEveryMap fails without the copy.
 2. Its declaration in tables.go, if it is durable. The store then keeps its values, which are pointers, as JSON under
    <name>/<key>, loads them and backs them up. core/store/doc.go lists the directories.
 3. The accessors that it needs, as in drains.go.
 4. A case in ownerOf (usage.go) if users choose the size or number of its rows, so that they count against the state
    budget.

A plain ordered map per table is enough: the keys are strings that already order instances by spec, a change costs one path
copy instead of one per index, and accessors are typed.
*/
package state
