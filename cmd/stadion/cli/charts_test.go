package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestTrendKeepsBurstsAndGaps(t *testing.T) {
	if got, want := drawTrend([]*float64{new(0.0), nil, new(0.01), new(50.0), new(100.0)}, 100), "▁·▂▅█"; got != want {
		t.Errorf("drawTrend() = %s, want %s", got, want)
	}

	day := slices.Repeat([]*float64{new(0.0)}, 144)
	day[7] = new(3.0)
	if got, want := drawTrend(day, 3), "▁█"+strings.Repeat("▁", 22); got != want {
		t.Errorf("drawTrend() of a day = %s, want %s", got, want)
	}
}
