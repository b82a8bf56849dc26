package mesos

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file reads and writes protobuf without generated code. It is needed only for CSI volumes, which mesos-go does
// not know (see csi.go).

var errProtobuf = errors.New("protobuf: malformed message")

// field is one field of a message.
type field struct {
	num  protowire.Number
	typ  protowire.Type
	val  uint64 // value of a varint field
	data []byte // value of a length-delimited field
}

// message is an encoded message, or its unread remainder.
type message []byte

// next consumes the next field and stores it in f. ok is false at the end of the message.
func (m *message) next(f *field) (ok bool, err error) {
	if len(*m) == 0 {
		return false, nil
	}

	tag, n := protowire.ConsumeVarint(*m)
	num, typ := protowire.DecodeTag(tag)
	if n < 0 || !num.IsValid() {
		return false, errProtobuf
	}

	rest := (*m)[n:]
	*f = field{num: num, typ: typ}
	switch typ {
	case protowire.VarintType:
		f.val, n = protowire.ConsumeVarint(rest)
	case protowire.BytesType:
		f.data, n = protowire.ConsumeBytes(rest)
	default: // skip wire types that this package does not read
		n = protowire.ConsumeFieldValue(num, typ, rest)
	}
	if n < 0 {
		return false, errProtobuf
	}

	*m = rest[n:]
	return true, nil
}

// idValue returns the string in an ID message such as TaskID. These messages have a single string field with the number
// 1.
func idValue(m message) ([]byte, error) {
	var f field
	for {
		ok, err := m.next(&f)
		if err != nil || !ok {
			return nil, err
		}
		if f.num == 1 && f.typ == protowire.BytesType {
			return f.data, nil
		}
	}
}

func appendVarint(b []byte, num protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), v)
}

func appendBytes[T string | []byte](b []byte, num protowire.Number, v T) []byte {
	b = protowire.AppendTag(b, num, protowire.BytesType)
	return protowire.AppendBytes(b, []byte(v))
}

// rewriteNested returns a copy of a message with some nested messages rewritten. It applies the change function to each
// nested message at the given path of field numbers.
func rewriteNested(m message, path []protowire.Number, change func(message) ([]byte, error)) ([]byte, error) {
	if len(path) == 0 {
		return change(m)
	}

	out := make([]byte, 0, len(m)+64)
	var f field
	for {
		before := m
		ok, err := m.next(&f)
		if err != nil {
			return nil, err
		}
		if !ok {
			return out, nil
		}

		if f.num != path[0] || f.typ != protowire.BytesType {
			out = append(out, before[:len(before)-len(m)]...)
			continue
		}
		inner, err := rewriteNested(f.data, path[1:], change)
		if err != nil {
			return nil, err
		}
		out = appendBytes(out, f.num, inner)
	}
}
