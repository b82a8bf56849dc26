package agentfeed

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/marathonapi/routing"
)

const (
	// digestsHeader carries the Digests of an agent in its request.
	digestsHeader = "X-Stadion-Digests"
	bucketCount   = 128
)

// Digests identifies the apps that an agent has received, so that a new leader need not send all apps to all agents again. The apps
// are divided into buckets by their IDs, and each bucket has the sum of the hashes of its apps and tasks. Only leaders compute
// digests. The zero value describes an agent that needs all apps.
type Digests [bucketCount]uint64

func bucketOf(id core.PathID) int { return int(crc32.ChecksumIEEE([]byte(id)) % bucketCount) }

// Record notes that the agent has applied an update.
func (d *Digests) Record(u *Update) {
	if u.IsFull && !u.IsResumed {
		*d = Digests{}
	}

	for bucket, digest := range u.Digests {
		if 0 <= bucket && bucket < bucketCount {
			d[bucket] = digest
		}
	}
}

// changesSince returns the digests that differ from the earlier ones, by bucket.
func (d *Digests) changesSince(earlier *Digests) map[int]uint64 {
	changed := map[int]uint64{}
	for bucket, digest := range d {
		if digest != earlier[bucket] {
			changed[bucket] = digest
		}
	}
	return changed
}

// applyChange adjusts a digest for a change of an app, whose previous state may be nil. It hashes only the tasks that have changed.
func (d *Digests) applyChange(old *routing.AppState, change Change) {
	if change.App == nil {
		d[bucketOf(old.ID)] -= hashApp(old)
		return
	}

	bucket := bucketOf(change.App.ID)
	d[bucket] += hashApp(change.App)
	if old == nil {
		return
	}

	replaced := *old
	replaced.Tasks = nil
	for _, task := range old.Tasks {
		if change.replacesTask(task.ID) {
			replaced.Tasks = append(replaced.Tasks, task)
		}
	}
	d[bucket] -= hashApp(&replaced)
}

// replacesTask reports whether a change with an App replaces or removes a task.
func (c Change) replacesTask(id string) bool {
	_, isReplaced := c.App.FindTask(id)
	_, isRemoved := slices.BinarySearch(c.RemovedTasks, id)
	return isReplaced || isRemoved
}

// hashApp returns the sum of the hashes of an app's tasks and of its other fields.
func hashApp(app *routing.AppState) uint64 {
	withoutTasks := *app
	withoutTasks.Tasks = nil

	sum := hashJSON(&withoutTasks)
	for n := range app.Tasks {
		sum += hashJSON(&app.Tasks[n])
	}
	return sum
}

func hashJSON(value any) uint64 {
	encoded, _ := json.Marshal(value) // The states of apps and tasks always encode.
	sum := sha256.Sum256(encoded)
	return binary.BigEndian.Uint64(sum[:])
}

// header returns the request header that carries the digests. The receiver may be nil.
func (d *Digests) header() http.Header {
	if d == nil || *d == (Digests{}) {
		return nil
	}

	data, _ := binary.Append(nil, binary.BigEndian, d[:]) // The elements have a fixed size.
	return http.Header{digestsHeader: {base64.StdEncoding.EncodeToString(data)}}
}

// parseDigests returns the digests in a request's header, or the zero value if they are missing or malformed.
func parseDigests(header http.Header) (d Digests) {
	data, err := base64.StdEncoding.DecodeString(header.Get(digestsHeader))
	if err == nil && len(data) == binary.Size(d[:]) {
		_, _ = binary.Decode(data, binary.BigEndian, d[:]) // The size is correct.
	}
	return d
}
