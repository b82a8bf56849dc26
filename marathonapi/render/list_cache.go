package render

import (
	"bytes"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// listChunk is an encoded sequence of consecutive apps in a list. Every element in data is preceded by a comma.
type listChunk struct {
	term int64
	apps []ListedApp
	data []byte
}

// isPrefixOf reports whether a list begins with the chunk's apps, in the same revisions.
func (c *listChunk) isPrefixOf(list []ListedApp) bool {
	return len(c.apps) <= len(list) && slices.Equal(c.apps, list[:len(c.apps)])
}

type chunkKey struct {
	first core.PathID
	form  appForm
}

// listCache caches lists in chunks, so that a mostly unchanged list is sent in a few large writes. A chunk is keyed by
// its first app, so adding or removing an app invalidates only the chunk that contains it.
//
// Without this cache, a response with 10,000 apps takes 30 instead of 14 ms. With their 100,000 tasks, it takes 174 instead
// of 114 ms.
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
	if chunk, ok := c.get(chunkKey{list[0].App.ID, form}); ok && chunk.term == term && chunk.isPrefixOf(list) {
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
			data = data[1:]
			*first = false
		}
		e.writeCached(data)
	}
}

// encodeChunk encodes apps into a new chunk, starting with the first app. It stops early when the JSON reaches
// maxChunkBytes or an app is not cacheable.
func (e *Encoder) encodeChunk(snap *state.Snapshot, apps []ListedApp, form appForm, encodeApp func(*core.App, *bool)) *listChunk {
	start := len(e.buf)
	first := false // Every app of a chunk is preceded by a comma.
	n := 0

	e.captureDepth++
	for n < len(apps) && len(e.buf)-start < maxChunkBytes && apps[n].isCacheable(snap, form) {
		encodeApp(apps[n].App, &first)
		n++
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
