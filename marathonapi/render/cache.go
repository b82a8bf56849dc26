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
// The caches form three levels. The first level holds definitions. The second holds whole apps, which are
// assembled from the first level. The third holds chunks of lists, which are assembled from the second level. A change
// therefore invalidates only a small part of each level.
const (
	cachedForms           = 4        // number of variants (see appForm) cached per app; more variants cause evictions
	spareCacheItems       = 64       // extra capacity in items, so that the caches also work for very small clusters
	maxFragmentCacheBytes = 32 << 20 // size limit of one generation of the definition cache
	maxAppCacheBytes      = 48 << 20 // size limit of one generation of the app cache and of the list cache
	cacheMemoryDivisor    = 128      // one generation of a cache may use the memory limit divided by this number
	maxChunkApps          = 1024
	maxChunkBytes         = 1 << 20
	directWriteBytes      = 32 << 10 // chunks of at least this size bypass the encoder's buffer
)

// MaxCachedAppInstances is the number of instances above which an app is streamed instead of cached.
const MaxCachedAppInstances = 500

// Cache holds the encoded apps, pods and tasks of one server. It is safe for concurrent use.
type Cache struct {
	appPrefix *jsonCache[*core.App] // an encoded definition without its closing brace
	app       *jsonCache[specKey]   // whole apps, their tasks, and the statuses of pods
	list      *listCache
	now       func() time.Time // the clock for task statistics
}

// CacheLimits holds the limits that a Cache has regardless of the state and of the server's memory.
type CacheLimits struct {
	AppBytes  int // one generation of whole apps
	ListBytes int // one generation of chunks of lists
	ChunkApps int // apps in one chunk
}

// DefaultCacheLimits holds the limits of a server's cache.
var DefaultCacheLimits = CacheLimits{AppBytes: maxAppCacheBytes, ListBytes: maxAppCacheBytes, ChunkApps: maxChunkApps}

// NewCache returns an empty cache. Call Resize before each use.
func NewCache(limits CacheLimits, now func() time.Time) *Cache {
	return &Cache{
		appPrefix: newJSONCache[*core.App](maxFragmentCacheBytes),
		app:       newJSONCache[specKey](limits.AppBytes),
		list:      newListCache(limits),
		now:       now,
	}
}

// Size returns the bytes of cached definitions, and the bytes of the apps and lists assembled from them.
func (c *Cache) Size() (definitions, assembled int) {
	return c.appPrefix.totalBytes(), c.app.totalBytes() + c.list.totalBytes()
}

// Resize adjusts the limits of the caches to the current state and to the server's memory limit, which is in bytes. The
// number of items is limited as well as their size. Otherwise, a small state that changes often would fill the caches
// with outdated entries.
func (c *Cache) Resize(snap *state.Snapshot, memoryLimit int) {
	memoryCap := int64(memoryLimit / cacheMemoryDivisor)
	c.appPrefix.memoryCap.Store(memoryCap)
	c.app.memoryCap.Store(memoryCap)
	c.list.memoryCap.Store(memoryCap)

	specs := snap.SpecCount() + spareCacheItems
	c.appPrefix.maxItems.Store(int64(specs))
	c.app.maxItems.Store(int64(cachedForms * specs))
	c.list.maxItems.Store(int64(cachedForms * specs))
}

// twoGenerationCache is a map with approximate LRU eviction. When the young generation is full, it becomes the old
// generation, and the previous old generation is dropped.
type twoGenerationCache[K comparable, V any] struct {
	maxBytes  int
	memoryCap atomic.Int64 // byte limit derived from the server's memory; applies if it is nonzero and below maxBytes
	maxItems  atomic.Int64
	size      func(V) (bytes, items int)

	mu         sync.RWMutex
	young, old map[K]V
	bytes      int // bytes and items measure the young generation
	items      int
}

func newTwoGenerationCache[K comparable, V any](maxBytes int, size func(V) (bytes, items int)) *twoGenerationCache[K, V] {
	return &twoGenerationCache[K, V]{maxBytes: maxBytes, size: size, young: map[K]V{}}
}

// totalBytes returns the size of both generations.
func (c *twoGenerationCache[K, V]) totalBytes() int {
	c.mu.RLock()
	defer c.mu.RUnlock()

	total := c.bytes
	for _, v := range c.old {
		bytes, _ := c.size(v)
		total += bytes
	}
	return total
}

// get returns the value for a key and promotes it to the young generation.
func (c *twoGenerationCache[K, V]) get(k K) (V, bool) {
	c.mu.RLock()
	v, ok := c.young[k]
	if ok {
		c.mu.RUnlock()
		return v, true
	}
	v, ok = c.old[k]
	c.mu.RUnlock()

	if ok {
		c.put(k, v, nil)
	}
	return v, ok
}

// has reports whether a key is present, without promoting it.
func (c *twoGenerationCache[K, V]) has(k K) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()

	if _, ok := c.young[k]; ok {
		return true
	}
	_, ok := c.old[k]
	return ok
}

// put stores a value. If the young generation already has a value for the key, that value is replaced only if
// isOutdated is non-nil and reports it as outdated.
func (c *twoGenerationCache[K, V]) put(k K, v V, isOutdated func(V) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if old, ok := c.young[k]; ok {
		if isOutdated == nil || !isOutdated(old) {
			return
		}
		bytes, items := c.size(old)
		c.bytes -= bytes
		c.items -= items
	}

	bytes, items := c.size(v)
	maxBytes := min(c.maxBytes, cmp.Or(int(c.memoryCap.Load()), c.maxBytes))
	if c.bytes+bytes > maxBytes || c.items+items > int(c.maxItems.Load()) {
		c.old = c.young
		c.young = map[K]V{}
		c.bytes = 0
		c.items = 0
	}

	c.young[k] = v
	c.bytes += bytes
	c.items += items
}

// cacheVersion identifies the state for which cached JSON is valid. It is zero for JSON that never changes.
type cacheVersion struct {
	term     int64
	revision uint64 // revision of the spec
}

type cachedJSON struct {
	cacheVersion
	data []byte
}

// jsonCache caches the output of an encoder.
type jsonCache[K comparable] struct {
	*twoGenerationCache[K, cachedJSON]
}

func newJSONCache[K comparable](maxBytes int) *jsonCache[K] {
	size := func(v cachedJSON) (bytes, items int) { return len(v.data), 1 }
	return &jsonCache[K]{newTwoGenerationCache[K](maxBytes, size)}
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
		c.put(k, cachedJSON{v, bytes.Clone(e.buf[start:])}, func(old cachedJSON) bool {
			// Within a term, do not replace an entry that was encoded from a newer snapshot than the caller's.
			return old.term != v.term || old.revision < v.revision
		})
	}
}

// appForm is a bit set that identifies a variant of an app's JSON, such as the combination of embedded parts.
type appForm uint32

const (
	formTasks appForm = 1 << iota
	formCounts
	formDeployments
	formReadiness
	formFailure
	formStats
	formStopping
	formServing
	formHidesStarts
	formTaskList     // only the app's tasks, in the format of a task list
	formServicePorts // the tasks in a task list include their service ports
	formVersion      // this and the higher bits hold the compatibility version
)

// form returns the appForm that represents this combination of embedded parts in cache keys.
func (m *Embeds) form() (f appForm) {
	for n, has := range [...]bool{m.Tasks, m.Counts, m.Deployments, m.Readiness, m.Failure, m.Stats, m.Stopping, m.Serving, m.HidesStarts} {
		if has {
			f |= formTasks << n
		}
	}
	return f | formOf(m.Translation)
}

// specKey identifies one version of an app or pod, encoded in one form.
type specKey struct {
	spec core.RunSpec
	form appForm
}

// ListedApp is an app in a list, with the revision of its spec. A revision of 0 means that the app must not be cached.
type ListedApp struct {
	App      *core.App
	Revision uint64
}

// AppsBelow returns all apps below a group.
func AppsBelow(snap *state.Snapshot, group core.PathID) []ListedApp {
	var list []ListedApp
	if group == core.Root {
		list = make([]ListedApp, 0, snap.SpecCount())
	}

	for spec, revision := range snap.SpecRevisions(group) {
		if a, ok := spec.(*core.App); ok {
			list = append(list, ListedApp{a, revision})
		}
	}
	return list
}

// isCacheable reports whether a revision of an app or pod may be cached in the given form. Forms with task statistics are not cached,
// because the statistics change with time. Apps with more than MaxCachedAppInstances instances are streamed instead of
// cached.
func isCacheable(snap *state.Snapshot, id core.PathID, revision uint64, form appForm) bool {
	return revision != 0 && form&formStats == 0 && snap.Counts(id).Instances <= MaxCachedAppInstances
}

func (a ListedApp) isCacheable(snap *state.Snapshot, form appForm) bool {
	return isCacheable(snap, a.App.ID, a.Revision, form)
}

// writeCachedSpec writes an app or pod from the cache, or calls encode and caches the result. If the spec is not cacheable, it writes
// nothing and returns false.
func (c *Cache) writeCachedSpec(e *Encoder, snap *state.Snapshot, k specKey, encode func()) bool {
	v := cacheVersion{snap.Term, snap.Revision(k.spec.SpecID())}
	if c.app.copyTo(e, k, v) {
		return true
	}

	if !isCacheable(snap, k.spec.SpecID(), v.revision, k.form) {
		return false
	}

	c.app.encodeAndStore(e, k, v, encode)
	return true
}
