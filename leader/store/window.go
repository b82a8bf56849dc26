package store

// scanWindow is the part of a key range from which the next page is requested. etcd counts all keys in the requested
// range, even those beyond the page limit, so paging through the whole range takes quadratic time (one minute for a
// million rows). To avoid that, a window ends slightly after the expected end of the page. The window's size affects
// only speed: no key is skipped or read twice.
type scanWindow struct {
	from, to string
	end      string // end of the whole range
}

func newScanWindow(from, end string) *scanWindow { return &scanWindow{from: from, to: end, end: end} }

// next advances the window past a page that was requested with the given limit. It returns false when the whole range
// has been read.
//
// After a full page, the window covers the remaining keys that share a prefix with the page's last key. That prefix is
// one byte longer than the common prefix of all keys in the page.
//
// After a partial page, the window moves on to the next prefix of the same length. If the page was less than a quarter
// full, the prefix is shortened by one byte to widen the window.
func (w *scanWindow) next(p page, limit int) bool {
	n := len(p.pairs)
	if p.more && n > 0 {
		first, last := p.pairs[0].key, p.pairs[n-1].key
		w.from = last + "\x00"
		w.limitToPrefix(last[:min(commonPrefixLen(first, last)+1, len(last))])
		return true
	}

	if w.to == w.end {
		return false
	}

	w.from = w.to
	size := len(w.from)
	if n < limit/4 {
		size--
	}
	w.limitToPrefix(w.from[:size])
	return true
}

// limitToPrefix ends the window after all keys with the given prefix, or at the end of the range if that comes first.
func (w *scanWindow) limitToPrefix(prefix string) {
	w.to = w.end
	if prefix == "" {
		return
	}
	if to := prefixEnd(prefix); to > w.from && to < w.end {
		w.to = to
	}
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}
