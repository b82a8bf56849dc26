package render

import (
	"bytes"
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/state"
)

// These constants limit the response caches. The caches hold encoded JSON, so that a list of thousands of apps can be
// copied instead of being encoded for every request.
//
// The caches form two levels. The first level holds definitions. The second holds whole apps, which consist of a
// definition and the embedded parts. A change of a task therefore does not cause the definition to be encoded again.
const (
	cachedForms             = 4        // number of variants (see appForm) cached per app; more variants cause evictions
	spareCacheItems         = 64       // extra capacity in items, so that the caches also work for very small clusters
	maxDefinitionCacheBytes = 32 << 20 // size limit of one generation of the definition cache
	cacheMemoryDivisor      = 128      // one generation of a cache may use the memory limit divided by this number
)

// DefaultAppCacheBytes is the size limit of one generation of a server's app cache.
const DefaultAppCacheBytes = 48 << 20

// MaxCachedAppInstances is the number of instances above which an app is streamed instead of cached.
const MaxCachedAppInstances = 500

// Cache holds the encoded apps and tasks of one server. It is safe for concurrent use.
type Cache struct {
	appPrefix *jsonCache[*core.App] // an encoded definition without its closing brace
	app       *jsonCache[appKey]
	now       func() time.Time // the clock for task statistics
}

// NewCache returns an empty cache that holds at most appBytes in one generation of whole apps. Call Resize before each
// use.
func NewCache(appBytes int, now func() time.Time) *Cache {
	return &Cache{
		appPrefix: newJSONCache[*core.App](maxDefinitionCacheBytes),
		app:       newJSONCache[appKey](appBytes),
		now:       now,
	}
}

// Size returns the bytes of cached definitions, and the bytes of the apps assembled from them.
func (c *Cache) Size() (definitions, assembled int) {
	return c.appPrefix.totalBytes(), c.app.totalBytes()
}

// Resize adjusts the limits of the caches to the current state and to the server's memory limit, which is in bytes. The
// number of items is limited as well as their size. Otherwise, a small state that changes often would fill the caches
// with outdated entries.
func (c *Cache) Resize(snap *state.Snapshot, memoryLimit int) {
	memoryCap := int64(memoryLimit / cacheMemoryDivisor)
	c.appPrefix.memoryCap.Store(memoryCap)
	c.app.memoryCap.Store(memoryCap)

	specs := int64(snap.SpecCount() + spareCacheItems)
	c.appPrefix.maxItems.Store(specs)
	c.app.maxItems.Store(cachedForms * specs)
}

// cacheVersion identifies the state for which cached JSON is valid. It is zero for JSON that never changes.
type cacheVersion struct {
	term     int64
	revision uint64 // revision of the spec
}

// replaces reports whether JSON of version v may replace cached JSON of version old. Within a term, a request with an
// old snapshot must not replace an entry that was encoded from a newer snapshot.
func (v cacheVersion) replaces(old cacheVersion) bool {
	return v.term != old.term || v.revision > old.revision
}

type cachedJSON struct {
	cacheVersion
	data []byte
}

// jsonCache caches the output of an encoder, with approximate LRU eviction. When the young generation is full, it
// becomes the old generation, and the previous old generation is dropped.
type jsonCache[K comparable] struct {
	maxBytes  int
	memoryCap atomic.Int64 // byte limit derived from the server's memory; applies if it is nonzero and below maxBytes
	maxItems  atomic.Int64

	mu         sync.RWMutex
	young, old map[K]cachedJSON
	youngBytes int
}

func newJSONCache[K comparable](maxBytes int) *jsonCache[K] {
	return &jsonCache[K]{maxBytes: maxBytes, young: map[K]cachedJSON{}}
}

// totalBytes returns the size of both generations.
func (c *jsonCache[K]) totalBytes() int {
	c.mu.RLock()
	defer c.mu.RUnlock()

	total := c.youngBytes
	for _, v := range c.old {
		total += len(v.data)
	}
	return total
}

// get returns the value for a key and promotes it to the young generation.
func (c *jsonCache[K]) get(k K) (cachedJSON, bool) {
	c.mu.RLock()
	v, ok := c.young[k]
	if ok {
		c.mu.RUnlock()
		return v, true
	}
	v, ok = c.old[k]
	c.mu.RUnlock()

	if ok {
		c.put(k, v)
	}
	return v, ok
}

// put stores a value, unless the young generation already has the same or a newer version.
func (c *jsonCache[K]) put(k K, v cachedJSON) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if existing, ok := c.young[k]; ok {
		if !v.replaces(existing.cacheVersion) {
			return
		}
		delete(c.young, k)
		c.youngBytes -= len(existing.data)
	}

	maxBytes := min(c.maxBytes, cmp.Or(int(c.memoryCap.Load()), c.maxBytes))
	isFull := c.youngBytes+len(v.data) > maxBytes || len(c.young) >= int(c.maxItems.Load())
	if isFull {
		c.old = c.young
		c.young = map[K]cachedJSON{}
		c.youngBytes = 0
	}

	c.young[k] = v
	c.youngBytes += len(v.data)
}

// copyTo writes the JSON that is cached under key k to e and returns true. If the cache has no entry for k with version
// v, copyTo writes nothing and returns false.
func (c *jsonCache[K]) copyTo(e *Encoder, k K, v cacheVersion) bool {
	cached, ok := c.get(k)
	if !ok || cached.cacheVersion != v {
		return false
	}
	e.buf = append(e.buf, cached.data...)
	return true
}

// encodeAndStore calls encode and caches its output under k and v.
func (c *jsonCache[K]) encodeAndStore(e *Encoder, k K, v cacheVersion, encode func()) {
	start := len(e.buf)
	e.captureDepth++
	encode()
	e.captureDepth--

	if e.err == nil {
		c.put(k, cachedJSON{v, bytes.Clone(e.buf[start:])})
	}
}

// appForm is a bit set that identifies a variant of an app's JSON, such as the combination of embedded parts.
type appForm uint16

const (
	formTasks appForm = 1 << iota
	formCounts
	formDeployments
	formReadiness
	formFailure
	formStats
	formStopping
	formServing
	formTaskList     // only the app's tasks, in the format of a task list
	formServicePorts // the tasks in a task list include their service ports
)

// form returns the appForm that represents this combination of embedded parts in cache keys.
func (m *Embeds) form() (f appForm) {
	for n, has := range [...]bool{m.Tasks, m.Counts, m.Deployments, m.Readiness, m.Failure, m.Stats, m.Stopping, m.Serving} {
		if has {
			f |= formTasks << n
		}
	}
	return f
}

// appKey identifies one version of an app, encoded in one form.
type appKey struct {
	app  *core.App
	form appForm
}

// ListedApp is an app in a list. Revision is the revision of its spec, which saves a lookup for each app of a long list.
// It is 0 if the caller does not know it.
type ListedApp struct {
	App      *core.App
	Revision uint64
}

// AppsBelow returns all apps below a group.
func AppsBelow(snap *state.Snapshot, group core.PathID) []ListedApp {
	list := make([]ListedApp, 0, snap.SpecCount())
	for spec, revision := range snap.SpecRevisions(group) {
		if a, ok := spec.(*core.App); ok {
			list = append(list, ListedApp{a, revision})
		}
	}
	return list
}

// writeCachedApp writes an app from the cache, or calls encode and caches the result. If the app is not cacheable, it writes
// nothing and returns false.
func (c *Cache) writeCachedApp(e *Encoder, snap *state.Snapshot, a ListedApp, form appForm, encode func()) bool {
	key := appKey{a.App, form}
	version := cacheVersion{snap.Term, a.Revision}
	if version.revision == 0 {
		version.revision = snap.Revision(a.App.ID)
	}
	if c.app.copyTo(e, key, version) {
		return true
	}

	hasRevision := version.revision != 0
	changesWithTime := form&formStats != 0
	isTooLarge := snap.Counts(a.App.ID).Instances > MaxCachedAppInstances
	if !hasRevision || changesWithTime || isTooLarge {
		return false
	}

	c.app.encodeAndStore(e, key, version, encode)
	return true
}
