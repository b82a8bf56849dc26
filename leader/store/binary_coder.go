package store

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"

	"stadion/core"
)

// coder encodes values to bytes or decodes them from bytes. The same code describes a layout in both directions, so the
// encoder and the decoder cannot diverge. While encoding, a coder never modifies the values, so other goroutines may
// read them at the same time.
type coder struct {
	buf      []byte // the output so far, or the remaining input
	decoding bool
	err      error
}

var errTruncated = errors.New("packed row is truncated")

func (c *coder) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.buf = nil
}

// take consumes and returns the next n bytes.
func (c *coder) take(n uint64) []byte {
	if n > uint64(len(c.buf)) {
		c.fail(errTruncated)
		return nil
	}
	out := c.buf[:n]
	c.buf = c.buf[n:]
	return out
}

func (c *coder) uint(v *uint64) {
	if !c.decoding {
		c.buf = binary.AppendUvarint(c.buf, *v)
		return
	}
	n, used := binary.Uvarint(c.buf)
	if used <= 0 {
		c.fail(errTruncated)
		return
	}
	*v, c.buf = n, c.buf[used:]
}

// codeInt encodes or decodes a signed integer as a zigzag varint.
func codeInt[T ~int | ~int8 | ~int64](c *coder, v *T) {
	var u uint64
	if !c.decoding {
		u = uint64(*v)<<1 ^ uint64(int64(*v)>>63)
	}
	if c.uint(&u); c.decoding {
		*v = T(int64(u>>1) ^ -int64(u&1))
	}
}

// timestamp encodes or decodes a timestamp as an offset from base.
func (c *coder) timestamp(v *core.Timestamp, base core.Timestamp) {
	d := int64(*v - base)
	if codeInt(c, &d); c.decoding {
		*v = base + core.Timestamp(d)
	}
}

// length encodes or decodes the length of a list. Each element takes at least one byte, so a length that exceeds the
// remaining input is an error.
func (c *coder) length(n int) int {
	u := uint64(n)
	if c.uint(&u); c.decoding && u > uint64(len(c.buf)) {
		c.fail(errTruncated)
		return 0
	}
	return int(u)
}

// These constants identify the encodings of a string. An encoded string starts with a varint. The lowest bits of the
// varint select the encoding, and the other bits hold a number n.
const (
	stringPlain      = iota // n bytes follow
	stringUUID              // the 16 bytes of a UUID follow, then n more bytes
	stringIPv4              // 4 bytes follow
	stringDictionary        // n is an index into dictionary
	stringKinds
)

// dictionary lists the strings that occur in nearly all rows. Rows refer to these strings by index, so append new
// strings at the end and never reorder them.
var dictionary = []string{"", "*",
	"Scheduled", "Provisioned", "Staging", "Starting", "Running", "Killing", "Unreachable", "UnreachableInactive",
	"Finished", "Killed", "Error", "Failed", "Gone", "Dropped", "Unknown", "Stopped", "Decommissioned",
	"TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING", "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED",
	"TASK_ERROR", "TASK_LOST",
	"TASK_DROPPED", "TASK_UNREACHABLE", "TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_UNKNOWN",
	"IPv4", "IPv6", "RECONCILIATION", "TASK_HEALTH_CHECK_STATUS_UPDATED", "TASK_CHECK_STATUS_UPDATED",
	"COMMAND_EXECUTOR_FAILED",
	"CONTAINER_LAUNCH_FAILED", "AGENT_REMOVED", "AGENT_DISCONNECTED", "AGENT_REREGISTERED", "MASTER_DISCONNECTED",
}

var dictionaryIndex = func() map[string]uint64 {
	m := make(map[string]uint64, len(dictionary))
	for n, w := range dictionary {
		m[w] = uint64(n)
	}
	return m
}()

func codeString[T ~string](c *coder, v *T) {
	if c.decoding {
		*v = T(c.readString())
		return
	}
	c.writeString(string(*v))
}

func (c *coder) writeString(s string) {
	put := func(kind, n uint64, raw ...byte) {
		c.buf = append(binary.AppendUvarint(c.buf, n*stringKinds|kind), raw...)
	}
	if n, ok := dictionaryIndex[s]; ok {
		put(stringDictionary, n)
		return
	}
	if id, ok := uuidBytes(s); ok {
		put(stringUUID, uint64(len(s)-uuidStringLen), id[:]...)
		c.buf = append(c.buf, s[uuidStringLen:]...)
		return
	}
	if ip, ok := ipv4Bytes(s); ok {
		put(stringIPv4, 0, ip[:]...)
		return
	}
	put(stringPlain, uint64(len(s)))
	c.buf = append(c.buf, s...)
}

func (c *coder) readString() string {
	var head uint64
	c.uint(&head)
	n := head / stringKinds
	switch head % stringKinds {
	case stringDictionary:
		if n < uint64(len(dictionary)) {
			return dictionary[n]
		}
		c.fail(fmt.Errorf("unknown dictionary index %d", n))
	case stringUUID:
		if id := c.take(uuidSize); id != nil {
			var b [uuidStringLen]byte
			hex.Encode(b[:8], id[:4])
			hex.Encode(b[9:13], id[4:6])
			hex.Encode(b[14:18], id[6:8])
			hex.Encode(b[19:23], id[8:10])
			hex.Encode(b[24:], id[10:])
			b[8], b[13], b[18], b[23] = '-', '-', '-', '-'
			return string(b[:]) + string(c.take(n))
		}
	case stringIPv4:
		if ip := c.take(ipv4Size); ip != nil {
			return netip.AddrFrom4([ipv4Size]byte(ip)).String()
		}
	default:
		return string(c.take(n))
	}
	return ""
}

const (
	uuidSize, uuidStringLen = 16, 36 // length of a UUID in binary and in string form
	ipv4Size                = 4
	maxIPv4StringLen        = 15 // maximum length of an IPv4 address in string form
)

// uuidBytes returns the binary form of the UUID at the start of s. It accepts only the canonical lowercase form.
func uuidBytes(s string) (id [uuidSize]byte, ok bool) {
	if len(s) < uuidStringLen || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return id, false
	}
	n := 0
	for i := 0; i < uuidStringLen; i += 2 {
		if i == 8 || i == 13 || i == 18 || i == 23 {
			i++
		}
		high, low := hexDigit(s[i]), hexDigit(s[i+1])
		if high < 0 || low < 0 {
			return id, false
		}
		id[n] = byte(high<<4 | low)
		n++
	}
	return id, true
}

// hexDigit returns the value of a lowercase hexadecimal digit, or -1 for any other byte.
func hexDigit(c byte) int {
	switch {
	case '0' <= c && c <= '9':
		return int(c - '0')
	case 'a' <= c && c <= 'f':
		return int(c-'a') + 10
	}
	return -1
}

// ipv4Bytes returns the binary form of s if s is an IPv4 address in canonical form.
func ipv4Bytes(s string) (ip [ipv4Size]byte, ok bool) {
	if len(s) > maxIPv4StringLen || s[0] < '0' || s[0] > '9' {
		return ip, false
	}
	a, err := netip.ParseAddr(s)
	if err != nil || !a.Is4() { // ParseAddr accepts only the canonical form
		return ip, false
	}
	return a.As4(), true
}

// fieldMask is a bit set that records which of the following optional fields are present.
type fieldMask struct {
	c      *coder
	offset int
	bits   uint16
	next   uint
}

// mask starts a fieldMask of the given size in bytes. While encoding, it reserves space for the mask. While decoding,
// it reads the mask.
func (c *coder) mask(bytes int) fieldMask {
	m := fieldMask{c: c, offset: len(c.buf)}
	if !c.decoding {
		c.buf = append(c.buf, make([]byte, bytes)...)
		return m
	}
	for i, b := range c.take(uint64(bytes)) {
		m.bits |= uint16(b) << (8 * i)
	}
	return m
}

// has reports whether the next optional field is present. It must be called once for each optional field, in order.
// While encoding, it records isPresent in the mask and returns isPresent. While decoding, it ignores isPresent and
// reads the bit from the mask.
func (m *fieldMask) has(isPresent bool) bool {
	n := m.next
	m.next++
	if m.c.decoding {
		return m.bits>>n&1 == 1
	}
	if isPresent {
		m.c.buf[m.offset+int(n/8)] |= 1 << (n % 8)
	}
	return isPresent
}

// end reports a decoding error if the mask contains fields that this version does not know.
func (m *fieldMask) end() {
	if m.c.decoding && m.bits>>m.next != 0 {
		m.c.fail(errors.New("packed row has unknown fields"))
	}
}
