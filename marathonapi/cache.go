package marathonapi

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"stadion/core"
	"stadion/core/state"
)

// Bounds of the caches. All of them keep encoded JSON, so that a list of thousands of apps is copied and not encoded
// (P15, D-39). Definitions and tasks make up apps, and apps make up runs of lists, so a change costs little on each
// level.
const (
	cachedForms     = 4        // forms in which each app is kept at once; a list in a fifth is slower
	cachedSpare     = 64       // items beyond what there is, so that a small state is no special case
	maxPartBytes    = 32 << 20 // of definitions and of tasks, each per generation
	maxAppBytes     = 48 << 20 // of apps and of runs of lists, each per generation
	cacheShare      = 128      // the part (1/n) of the memory limit for one generation of one cache
	maxAppInstances = 500      // an app with more is written piece by piece
	maxRunApps      = 1024
	maxRunBytes     = 1 << 20
	uncopiedBytes   = 32 << 10 // a run of this length is written as it is
)

// caches are those of one server.
type caches struct {
	appPrefix  *textCache[*core.App]      // a definition without its closing brace
	taskSuffix *textCache[*core.Instance] // the only task of an instance behind its health results
	app        *textCache[appKey]
	list       *listCache
}

func newCaches() *caches {
	return &caches{newTextCache[*core.App](maxPartBytes), newTextCache[*core.Instance](maxPartBytes),
		newTextCache[appKey](maxAppBytes), newListCache(maxRunApps)}
}

// fit sizes the caches for the state and for the server's memory limit in bytes. With a limit in bytes alone, a small
// state that changes often would fill them with outdated entries.
func (c *caches) fit(snap *state.Snapshot, memoryLimit int) {
	for _, share := range []*atomic.Int64{&c.appPrefix.share, &c.taskSuffix.share, &c.app.share, &c.list.share} {
		share.Store(int64(memoryLimit / cacheShare))
	}
	specs := snap.SpecCount() + cachedSpare
	c.appPrefix.maxItems.Store(int64(specs))
	c.taskSuffix.maxItems.Store(int64(snap.InstanceTotal() + cachedSpare))
	c.app.maxItems.Store(int64(cachedForms * specs))
	c.list.maxItems.Store(int64(cachedForms * specs))
}

// twoGenerationCache is a map that forgets what was not asked for lately (approximately LRU). When the young generation
// is full, it becomes the old one, and the old one is dropped.
type twoGenerationCache[K comparable, V any] struct {
	maxBytes int
	share    atomic.Int64 // lowers maxBytes on a server with little memory; 0: not set
	maxItems atomic.Int64
	size     func(V) (bytes, items int)

	mu         sync.RWMutex
	young, old map[K]V
	bytes      int // of young, as
	items      int
}

func newCache[K comparable, V any](maxBytes int, size func(V) (bytes, items int)) *twoGenerationCache[K, V] {
	return &twoGenerationCache[K, V]{maxBytes: maxBytes, size: size, young: map[K]V{}}
}

// get is the value of a key, which stays for another generation.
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

// has reports whether a key has a value, and does not count as asking for it.
func (c *twoGenerationCache[K, V]) has(k K) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if _, ok := c.young[k]; ok {
		return true
	}
	_, ok := c.old[k]
	return ok
}

// put keeps a value. One that is in the young generation already is replaced only if outdated says so; nil: never.
func (c *twoGenerationCache[K, V]) put(k K, v V, outdated func(V) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.young[k]; ok {
		if outdated == nil || !outdated(was) {
			return
		}
		bytes, items := c.size(was)
		c.bytes, c.items = c.bytes-bytes, c.items-items
	}
	bytes, items := c.size(v)
	maxBytes := min(c.maxBytes, cmp.Or(int(c.share.Load()), c.maxBytes))
	if c.bytes+bytes > maxBytes || c.items+items > int(c.maxItems.Load()) {
		c.old, c.young, c.bytes, c.items = c.young, map[K]V{}, 0, 0
	}
	c.young[k] = v
	c.bytes, c.items = c.bytes+bytes, c.items+items
}

// version says as of when a text is right. It is zero for what never changes.
type version struct {
	term     int64
	revision uint64 // of a spec
}

type versionedText struct {
	version
	text []byte
}

// textCache keeps what an encoder has written.
type textCache[K comparable] struct {
	*twoGenerationCache[K, versionedText]
}

func newTextCache[K comparable](maxBytes int) *textCache[K] {
	size := func(v versionedText) (bytes, items int) { return len(v.text), 1 }
	return &textCache[K]{newCache[K](maxBytes, size)}
}

// copyTo writes the text of a key, if there is one of this version.
func (c *textCache[K]) copyTo(e *encoder, k K, v version) bool {
	t, ok := c.get(k)
	if !ok || t.version != v {
		return false
	}
	e.b = append(e.b, t.text...)
	return true
}

// keep keeps what encode writes.
func (c *textCache[K]) keep(e *encoder, k K, v version, encode func()) {
	begin := len(e.b)
	e.hold++
	encode()
	e.hold--
	if e.err == nil {
		c.put(k, versionedText{v, bytes.Clone(e.b[begin:])}, func(was versionedText) bool {
			return was.term != v.term || was.revision < v.revision // else this is the reader of an older snapshot
		})
	}
}

// embedKey is a form in which an app is shown in lists: a set of these.
type embedKey uint16

const (
	formTasks embedKey = 1 << iota
	formCounts
	formDeployments
	formReadiness
	formFailure
	formStats
	formTaskList     // nothing but the tasks, as the lists of tasks show them
	formServicePorts // … with service ports
)

// form is how an app with these parts is shown.
func (m *embeds) form() (f embedKey) {
	for n, has := range [...]bool{m.tasks, m.counts, m.deployments, m.readiness, m.failure, m.stats} {
		if has {
			f |= formTasks << n
		}
	}
	return f
}

// appKey names an encoded app: one version of it in one form.
type appKey struct {
	app  *core.App
	form embedKey
}

// shownApp is an app of a list with the revision of its spec (0: unknown, not to be kept).
type shownApp struct {
	app      *core.App
	revision uint64
}

// shownApps are the apps below a group.
func shownApps(snap *state.Snapshot, group core.PathID) []shownApp {
	list := make([]shownApp, 0, snap.SpecCount())
	for spec, revision := range snap.SpecRevisions(group) {
		if a, ok := spec.(*core.App); ok {
			list = append(list, shownApp{a, revision})
		}
	}
	return list
}

// cacheable reports whether an app is to be kept: statistics change with the clock, and an app with many instances is
// written piece by piece.
func (a shownApp) cacheable(snap *state.Snapshot, form embedKey) bool {
	return a.revision != 0 && form&formStats == 0 && snap.Counts(a.app.ID).Instances <= maxAppInstances
}

// writeApp writes an app in a form as encode does, or a kept text. It reports false, with nothing written, for an app
// that is not to be kept.
func (c *caches) writeApp(e *encoder, snap *state.Snapshot, k appKey, encode func()) bool {
	v := version{snap.Term, snap.Revision(k.app.ID)}
	if c.app.copyTo(e, k, v) {
		return true
	}
	if !(shownApp{k.app, v.revision}).cacheable(snap, k.form) {
		return false
	}
	c.app.keep(e, k, v, encode)
	return true
}

// run is a part of a list, encoded. Every element has a comma before it.
type run struct {
	term int64
	apps []shownApp
	text []byte
}

type runKey struct {
	first core.PathID
	form  embedKey
}

// listCache keeps runs of lists: a list of which little has changed is a few large writes. A run is found by its first
// app, so that an app that comes or goes spoils its own run only.
type listCache struct {
	*twoGenerationCache[runKey, *run]
	maxApps int
}

func newListCache(maxApps int) *listCache {
	size := func(r *run) (bytes, items int) { return len(r.text), len(r.apps) }
	return &listCache{newCache[runKey](maxAppBytes, size), maxApps}
}

// find is the run with which a list begins; nil without. Without one, length is how many apps a new run may take: up to
// the next that begins a run.
func (c *listCache) find(term int64, form embedKey, list []shownApp) (r *run, length int) {
	r, ok := c.get(runKey{list[0].app.ID, form})
	if ok && r.term == term && len(r.apps) <= len(list) && slices.Equal(r.apps, list[:len(r.apps)]) {
		return r, len(r.apps)
	}
	for length = 1; length < min(c.maxApps, len(list)) && !c.has(runKey{list[length].app.ID, form}); length++ {
	}
	return nil, length
}

// write writes what one writes of every app, in runs. one puts a comma before each element unless first says that there
// is none yet.
func (c *listCache) write(e *encoder, snap *state.Snapshot, apps []shownApp, form embedKey, first *bool,
	one func(*core.App, *bool)) {
	for len(apps) > 0 && e.err == nil {
		if !apps[0].cacheable(snap, form) {
			one(apps[0].app, first)
			apps = apps[1:]
			continue
		}
		r, length := c.find(snap.Term, form, apps)
		if r == nil {
			r = e.run(snap, apps[:length], form, one)
			if e.err == nil {
				c.put(runKey{apps[0].app.ID, form}, r, func(*run) bool { return true })
			}
		}
		apps = apps[len(r.apps):]
		text := r.text
		if *first && len(text) > 0 {
			text, *first = text[1:], false
		}
		e.whole(text)
	}
}

// run encodes some apps, fewer than asked for when the text becomes long or one of them is not to be kept.
func (e *encoder) run(snap *state.Snapshot, apps []shownApp, form embedKey, one func(*core.App, *bool)) *run {
	begin, n := len(e.b), 0
	e.hold++
	for first := false; n < len(apps) && len(e.b)-begin < maxRunBytes && apps[n].cacheable(snap, form); n++ {
		one(apps[n].app, &first)
	}
	e.hold--
	r := &run{snap.Term, slices.Clone(apps[:n]), bytes.Clone(e.b[begin:])}
	e.b = e.b[:begin]
	return r
}

// whole writes a kept text, without a copy if it is long.
func (e *encoder) whole(text []byte) {
	if len(text) < uncopiedBytes {
		e.b = append(e.b, text...)
		e.spill()
		return
	}
	e.flush()
	if e.err == nil {
		e.write(text)
	}
}
