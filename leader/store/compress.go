package store

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Size limits of stored values, in bytes.
const (
	// compressAbove is the size above which a value is compressed. Deployments and root versions of large groups can be
	// this large.
	compressAbove = 16 << 10
	// MaxValueBytes is the maximum size of one key's value. A larger value is split into parts.
	MaxValueBytes = 256 << 10
	// maxDecompressedBytes limits the decompressed size of a value, so that a corrupt value cannot exhaust the memory.
	maxDecompressedBytes = 256 << 20
	// maxParts is the maximum number of parts of one value.
	maxParts = maxDecompressedBytes / MaxValueBytes
)

// The first byte of a value identifies its encoding. JSON never starts with these bytes.
const (
	packDeflate byte = 1 // compressed bytes follow
	packParts   byte = 2 // the number of parts follows; the joined parts may be compressed
)

// compress deflates a value that is larger than compressAbove. Any other value is returned unchanged.
func compress(raw []byte) ([]byte, error) {
	if len(raw) <= compressAbove {
		return raw, nil
	}

	var b bytes.Buffer
	b.WriteByte(packDeflate)
	w, err := flate.NewWriter(&b, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(raw); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// decompress is the reverse of compress.
func decompress(v []byte) ([]byte, error) {
	if len(v) == 0 || v[0] != packDeflate {
		return v, nil
	}

	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(v[1:])), maxDecompressedBytes+1))
	if err != nil {
		return nil, fmt.Errorf("decompress value: %w", err)
	}
	if len(raw) > maxDecompressedBytes {
		return nil, fmt.Errorf("decompressed value is larger than %d bytes", maxDecompressedBytes)
	}
	return raw, nil
}

// splitValue cuts a value into pieces of at most MaxValueBytes bytes.
func splitValue(v []byte) [][]byte {
	var out [][]byte
	for len(v) > MaxValueBytes {
		out = append(out, v[:MaxValueBytes])
		v = v[MaxValueBytes:]
	}
	return append(out, v)
}

// partsHeader returns the value that is stored under a key whose real value is split into n parts.
func partsHeader(n int) []byte { return binary.AppendUvarint([]byte{packParts}, uint64(n)) }

// partCount returns the number of parts that a value is split into, or 0 if it is not split.
func partCount(v []byte) (int, error) {
	if len(v) == 0 || v[0] != packParts {
		return 0, nil
	}

	n, used := binary.Uvarint(v[1:])
	if used <= 0 || n == 0 || n > maxParts {
		return 0, errors.New("invalid number of parts")
	}
	return int(n), nil
}

func partKey(key string, n int) string { return fmt.Sprintf("%s%s/%06d", dirParts, key, n) }

// appendPut appends the operations that store an encoded value, which it splits into parts if necessary. The key is
// relative to the root, and oldParts is the number of parts of the value being replaced. The second result is the
// number of parts of the new value.
func appendPut(ops []op, key string, v []byte, oldParts int) (_ []op, parts int) {
	if len(v) > MaxValueBytes {
		pieces := splitValue(v)
		parts = len(pieces)
		for n, p := range pieces {
			ops = append(ops, op{opPut, partKey(key, n), p})
		}
		v = partsHeader(parts)
	}

	ops = append(ops, op{opPut, key, v})
	for n := parts; n < oldParts; n++ {
		ops = append(ops, op{opDelete, partKey(key, n), nil})
	}
	return ops, parts
}

// appendDelete appends the operations that delete a key and its parts. oldParts is the number of parts.
func appendDelete(ops []op, key string, oldParts int) []op {
	ops = append(ops, op{opDelete, key, nil})
	for n := range oldParts {
		ops = append(ops, op{opDelete, partKey(key, n), nil})
	}
	return ops
}
