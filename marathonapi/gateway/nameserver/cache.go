package nameserver

import (
	"container/list"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	maxCacheBytes = 16 << 20
	// entryOverhead approximates the bytes that an entry needs in addition to its name and message.
	entryOverhead = 256
	// The maximum cache lifetimes, in seconds, of positive and negative responses.
	maxCacheTTL         = 3600
	maxNegativeCacheTTL = 300
)

// cache holds the responses to forwarded queries until they expire. When the cache is full, it evicts the least
// recently used responses.
type cache struct {
	maxBytes int

	mu      sync.Mutex
	entries map[query]*list.Element
	order   list.List // of *cacheEntry, most recently used first
	bytes   int
}

// cacheEntry is an immutable cached response. It is stored in wire format so that its size is known exactly.
type cacheEntry struct {
	key             query
	message         []byte
	stored, expires time.Time
}

func (e *cacheEntry) size() int { return entryOverhead + len(e.key.Name) + cap(e.message) }

func newCache(maxBytes int) *cache {
	return &cache{maxBytes: maxBytes, entries: map[query]*list.Element{}}
}

// get returns a copy of the cached response, or nil if there is none. The TTLs in the copy are reduced by the entry's
// age.
func (c *cache) get(key query, now time.Time) *dns.Msg {
	entry := c.findEntry(key, now)
	response := new(dns.Msg)
	if entry == nil || response.Unpack(entry.message) != nil {
		return nil
	}

	age := uint32(max(0, now.Sub(entry.stored)/time.Second))
	for _, record := range slices.Concat(response.Answer, response.Ns, response.Extra) {
		record.Header().Ttl -= min(age, record.Header().Ttl)
	}
	return response
}

func (c *cache) findEntry(key query, now time.Time) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.entries[key]
	if element == nil {
		return nil
	}

	entry := element.Value.(*cacheEntry)
	if !now.Before(entry.expires) {
		c.remove(element)
		return nil
	}
	c.order.MoveToFront(element)
	return entry
}

// put stores a response if it is cacheable. The response must not contain an OPT record.
func (c *cache) put(key query, response *dns.Msg, now time.Time) {
	ttl := cacheTTL(response)
	if ttl == 0 {
		return
	}

	message, err := response.Pack()
	if err != nil {
		return
	}
	entry := &cacheEntry{key, slices.Clone(message), now, now.Add(time.Duration(ttl) * time.Second)}

	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.entries[key]; old != nil {
		c.remove(old)
	}
	c.entries[key] = c.order.PushFront(entry)
	c.bytes += entry.size()

	for c.bytes > c.maxBytes {
		c.remove(c.order.Back())
	}
}

// remove deletes an entry. The caller holds the lock.
func (c *cache) remove(element *list.Element) {
	entry := c.order.Remove(element).(*cacheEntry)
	delete(c.entries, entry.key)
	c.bytes -= entry.size()
}

func (c *cache) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// cacheTTL returns how many seconds a response may be cached, or 0 if it is not cacheable. A negative response is
// cacheable only if it has an SOA record (RFC 2308).
func cacheTTL(response *dns.Msg) uint32 {
	if response.Truncated || !isResolved(response) {
		return 0
	}

	ttl := uint32(maxCacheTTL)
	hasSOA := false
	for _, record := range slices.Concat(response.Answer, response.Ns, response.Extra) {
		ttl = min(ttl, record.Header().Ttl)
	}
	for _, record := range response.Ns {
		if soa, ok := record.(*dns.SOA); ok {
			ttl = min(ttl, soa.Minttl, maxNegativeCacheTTL)
			hasSOA = true
		}
	}

	isNegative := len(response.Answer) == 0 || response.Rcode == dns.RcodeNameError
	if isNegative && !hasSOA {
		return 0
	}
	return ttl
}
