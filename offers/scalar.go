package offers

import (
	"math"
	"strconv"
	"strings"
)

// thousandths is the number of integer units in a scalar value of 1, which matches the precision of Mesos. Sums are
// computed in these units to avoid rounding errors.
const thousandths = 1000

// toMilli converts a scalar to whole thousandths. It clamps the result to the range from 0 to math.MaxInt64.
func toMilli(v float64) int64 {
	m := math.Round(v * thousandths)
	switch {
	case math.IsNaN(m) || m <= 0:
		return 0
	case m >= math.MaxInt64:
		return math.MaxInt64
	}
	return int64(m)
}

func fromMilli(m int64) float64 { return float64(m) / thousandths }

// FormatScalar formats a SCALAR attribute as Marathon does: with at most three decimals, rounded half to even, and
// without trailing zeros.
func FormatScalar(v float64) string {
	s := strconv.FormatFloat(v, 'f', 3, 64)
	s = strings.TrimRight(strings.TrimRight(s, "0"), ".")
	if s == "" || s == "-" || s == "-0" {
		return "0"
	}
	return s
}

// formatJavaDouble formats a number as Java prints a double, for example 1.0, 0.1 or 1.0E7.
func formatJavaDouble(v float64) string {
	magnitude := math.Abs(v)
	isPlainRange := magnitude >= 1e-3 && magnitude < 1e7
	if v == 0 || isPlainRange {
		s := strconv.FormatFloat(v, 'f', -1, 64)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}

	mantissa, exp, _ := strings.Cut(strconv.FormatFloat(v, 'e', -1, 64), "e")
	if !strings.Contains(mantissa, ".") {
		mantissa += ".0"
	}

	sign := ""
	if strings.HasPrefix(exp, "-") {
		sign = "-"
	}
	return mantissa + "E" + sign + strings.TrimLeft(strings.TrimLeft(exp, "+-"), "0")
}
