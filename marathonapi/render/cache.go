package render

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/state"
)

// These constants limit the response caches. The caches hold encoded JSON, so that a list of thousands of apps can be
// copied instead of being encoded for every request.
//
// The caches form three levels. The first level holds definitions and tasks. The second holds whole apps, which are
// assembled from the first level. The third holds chunks of lists, which are assembled from the second level. A change
// therefore invalidates only a small part of each level.
const (
	cachedForms           = 4        // number of variants (see appForm) cached per app; more variants cause evictions
	spareCacheItems       = 64       // extra capacity in items, so that the caches also work for very small clusters
	maxFragmentCacheBytes = 32 << 20 // size limit of one generation of the definition cache and of the task cache
	maxAppCacheBytes      = 48 << 20 // size limit of one generation of the app cache and of the list cache
	cacheMemoryDivisor    = 128      // one generation of a cache may use the memory limit divided by this number
	maxChunkApps          = 1024
	maxChunkBytes         = 1 << 20
	directWriteBytes      = 32 << 10 // chunks of at least this size bypass the encoder's buffer
)

// MaxCachedAppInstances is the number of instances above which an app is streamed instead of cached.
const MaxCachedAppInstances = 500

// Cache holds the encoded apps and tasks of one server. It is safe for concurrent use.
type Cache struct {
	appPrefix *jsonCache[*core.App] // an encoded definition without its closing brace
	// taskSuffix holds the fields of a task that follow its health results. It is used only for instances with one task.
	taskSuffix *jsonCache[*core.Instance]
	app        *jsonCache[appKey]
	list       *listCache
	now        func() time.Time // the clock for task statistics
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
		appPrefix:  newJSONCache[*core.App](maxFragmentCacheBytes),
		taskSuffix: newJSONCache[*core.Instance](maxFragmentCacheBytes),
		app:        newJSONCache[appKey](limits.AppBytes),
		list:       newListCache(limits),
		now:        now,
	}
}

// Size returns the bytes of cached definitions and tasks, and the bytes of the apps and lists assembled from them.
func (c *Cache) Size() (fragments, assembled int) {
	return c.appPrefix.totalBytes() + c.taskSuffix.totalBytes(), c.app.totalBytes() + c.list.totalBytes()
}

// Resize adjusts the limits of the caches to the current state and to the server's memory limit, which is in bytes. The
// number of items is limited as well as their size. Otherwise, a small state that changes often would fill the caches
// with outdated entries.
func (c *Cache) Resize(snap *state.Snapshot, memoryLimit int) {
	for _, memoryCap := range []*atomic.Int64{
		&c.appPrefix.memoryCap, &c.taskSuffix.memoryCap, &c.app.memoryCap, &c.list.memoryCap,
	} {
		memoryCap.Store(int64(memoryLimit / cacheMemoryDivisor))
	}
	specs := snap.SpecCount() + spareCacheItems
	c.appPrefix.maxItems.Store(int64(specs))
	c.taskSuffix.maxItems.Store(int64(snap.InstanceCount() + spareCacheItems))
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
		c.bytes, c.items = c.bytes-bytes, c.items-items
	}
	bytes, items := c.size(v)
	maxBytes := min(c.maxBytes, cmp.Or(int(c.memoryCap.Load()), c.maxBytes))
	if c.bytes+bytes > maxBytes || c.items+items > int(c.maxItems.Load()) {
		c.old, c.young, c.bytes, c.items = c.young, map[K]V{}, 0, 0
	}
	c.young[k] = v
	c.bytes, c.items = c.bytes+bytes, c.items+items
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

// ListedApp is an app in a list, with the revision of its spec. A revision of 0 means that the app must not be cached.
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

// isCacheable reports whether an app may be cached in the given form. Forms with task statistics are not cached,
// because the statistics change with time. Apps with more than MaxCachedAppInstances instances are streamed instead of
// cached.
func (a ListedApp) isCacheable(snap *state.Snapshot, form appForm) bool {
	return a.Revision != 0 && form&formStats == 0 && snap.Counts(a.App.ID).Instances <= MaxCachedAppInstances
}

// writeCachedApp writes an app from the cache, or calls encode and caches the result. If the app is not cacheable, it writes
// nothing and returns false.
func (c *Cache) writeCachedApp(e *Encoder, snap *state.Snapshot, k appKey, encode func()) bool {
	v := cacheVersion{snap.Term, snap.Revision(k.app.ID)}
	if c.app.copyTo(e, k, v) {
		return true
	}
	if !(ListedApp{k.app, v.revision}).isCacheable(snap, k.form) {
		return false
	}
	c.app.encodeAndStore(e, k, v, encode)
	return true
}

// listChunk is an encoded sequence of consecutive apps in a list. Every element in data is preceded by a comma.
type listChunk struct {
	term int64
	apps []ListedApp
	data []byte
}

type chunkKey struct {
	first core.PathID
	form  appForm
}

// listCache caches lists in chunks, so that a mostly unchanged list is sent in a few large writes. A chunk is keyed by
// its first app, so adding or removing an app invalidates only the chunk that contains it.
type listCache struct {
	*twoGenerationCache[chunkKey, *listChunk]
	maxApps int
}

func newListCache(limits CacheLimits) *listCache {
	size := func(r *listChunk) (bytes, items int) { return len(r.data), len(r.apps) }
	return &listCache{newTwoGenerationCache[chunkKey](limits.ListBytes, size), limits.ChunkApps}
}

// find returns the cached chunk that matches the beginning of list, and the number of apps in that chunk. If there is
// no such chunk, find returns nil and the maximum number of apps for a new chunk. That maximum keeps the new chunk from
// overlapping the next cached chunk.
func (c *listCache) find(term int64, form appForm, list []ListedApp) (chunk *listChunk, length int) {
	chunk, ok := c.get(chunkKey{list[0].App.ID, form})
	if ok && chunk.term == term && len(chunk.apps) <= len(list) && slices.Equal(chunk.apps, list[:len(chunk.apps)]) {
		return chunk, len(chunk.apps)
	}
	length = 1
	for length < min(c.maxApps, len(list)) && !c.has(chunkKey{list[length].App.ID, form}) {
		length++
	}
	return nil, length
}

// write encodes a list of apps, using cached chunks where possible. It calls encodeApp to encode a single app. The
// *bool argument of encodeApp is true until the first element of the list has been written. When it is false, encodeApp
// must write a comma before each element.
func (c *listCache) write(e *Encoder, snap *state.Snapshot, apps []ListedApp, form appForm, first *bool,
	encodeApp func(*core.App, *bool)) {
	for len(apps) > 0 && e.err == nil {
		if !apps[0].isCacheable(snap, form) {
			encodeApp(apps[0].App, first)
			apps = apps[1:]
			continue
		}
		chunk, length := c.find(snap.Term, form, apps)
		if chunk == nil {
			chunk = e.encodeChunk(snap, apps[:length], form, encodeApp)
			if e.err == nil {
				c.put(chunkKey{apps[0].App.ID, form}, chunk, func(*listChunk) bool { return true })
			}
		}
		apps = apps[len(chunk.apps):]
		data := chunk.data
		if *first && len(data) > 0 {
			data, *first = data[1:], false
		}
		e.writeCached(data)
	}
}

// encodeChunk encodes apps into a new chunk, starting with the first app. It stops early when the JSON reaches
// maxChunkBytes or an app is not cacheable.
func (e *Encoder) encodeChunk(snap *state.Snapshot, apps []ListedApp, form appForm, encodeApp func(*core.App, *bool)) *listChunk {
	start, n := len(e.buf), 0
	e.captureDepth++
	for first := false; n < len(apps) && len(e.buf)-start < maxChunkBytes && apps[n].isCacheable(snap, form); n++ {
		encodeApp(apps[n].App, &first)
	}
	e.captureDepth--
	chunk := &listChunk{snap.Term, slices.Clone(apps[:n]), bytes.Clone(e.buf[start:])}
	e.buf = e.buf[:start]
	return chunk
}

// writeCached writes cached JSON. Large data goes directly to the client instead of being copied into the buffer.
func (e *Encoder) writeCached(data []byte) {
	if len(data) < directWriteBytes {
		e.buf = append(e.buf, data...)
		e.FlushIfFull()
		return
	}
	e.flush()
	if e.err == nil {
		e.write(data)
	}
}
