package definitions

import (
	"bytes"
	"math"
	"strconv"
)

// PlainNumbers removes the fractional part from whole numbers in JSON, so that 128.0 becomes 128. Marathon uses this
// format for events, pod status and /v2/info, which it encodes with a different JSON writer than its other responses.
// The input must be valid JSON. Strings are left unchanged, and the result is a new slice.
func PlainNumbers(json []byte) []byte {
	out := make([]byte, 0, len(json))
	for i := 0; i < len(json); {
		switch c := json[i]; {
		case c == '"':
			end := stringEnd(json, i)
			out = append(out, json[i:end]...)
			i = end
		case c == '-' || isDigit(c):
			end := i
			for end < len(json) && isNumberByte(json[end]) {
				end++
			}
			out = append(out, plainNumber(json[i:end])...)
			i = end
		default:
			out = append(out, c)
			i++
		}
	}
	return out
}

func stringEnd(json []byte, i int) int {
	for i++; i < len(json); i++ {
		switch json[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(json)
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isNumberByte(c byte) bool {
	switch c {
	case '.', '-', '+', 'e', 'E':
		return true
	}
	return isDigit(c)
}

// The range of magnitudes that PlainNumbers prints without an exponent.
const (
	minPlainNumber = 1e-6
	maxPlainNumber = 1e20
)

// plainNumber removes the fractional part of a number if that part is zero. It also rewrites a number without its
// exponent if the magnitude is between minPlainNumber and maxPlainNumber.
func plainNumber(n []byte) []byte {
	if bytes.ContainsAny(n, "eE") {
		f, err := strconv.ParseFloat(string(n), 64)
		if err != nil {
			return n
		}

		switch abs := math.Abs(f); {
		case abs >= minPlainNumber && abs < maxPlainNumber:
			return strconv.AppendFloat(nil, f, 'f', -1, 64)
		case abs > 0 && abs < minPlainNumber:
			scientific := strconv.AppendFloat(nil, f, 'E', -1, 64)
			return bytes.Replace(scientific, []byte("E-0"), []byte("E-"), 1)
		}
		return n
	}

	if whole, ok := bytes.CutSuffix(bytes.TrimRight(n, "0"), []byte(".")); ok {
		return whole
	}
	return n
}
