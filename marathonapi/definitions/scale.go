package definitions

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"stadion/core/format"
	"stadion/core/lazyregexp"
)

var scalePattern = lazyregexp.New(`^(?:([+-]?)(\d{1,7})|(\d{1,4}(?:\.\d{1,6})?)[x×])$`)

// ScaledCount returns the instance count that results from applying an expression to the current count. The expression
// is an absolute count ("30"), a relative change ("+5" or "-2") or a factor ("3x"). The result of a factor is rounded
// up, as with Marathon's scaleBy.
func ScaledCount(current int, expr string) (int, error) {
	m := scalePattern.FindStringSubmatch(strings.TrimSpace(expr))
	if m == nil {
		return 0, fmt.Errorf("%q is not a valid instance count; use a value such as 30, +5, -2 or 3x",
			format.Truncate(expr, 20))
	}

	n, _ := strconv.ParseFloat(m[1]+m[2]+m[3], 64)
	switch {
	case m[3] != "":
		// Round to six decimals before rounding up, so that floating-point error does not turn 10 × 1.1 into 12.
		return int(math.Ceil(math.Round(float64(current)*n*1e6) / 1e6)), nil
	case m[1] != "":
		return max(0, current+int(n)), nil
	}
	return int(n), nil
}
