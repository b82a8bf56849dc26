package assess

import (
	"fmt"
	"strings"
	"testing"

	"stadion/marathonapi/types"
)

func TestCommonFindingsDoNotHideRareOnes(t *testing.T) {
	var a types.Assessment
	for n := range 500 {
		a.Items = append(a.Items, types.AssessedItem{ID: fmt.Sprint("/app", n), Findings: []types.Finding{{Name: "a", Reason: "common"}}})
	}
	a.Items[499].Findings = append(a.Items[499].Findings, types.Finding{Name: "b", Reason: "rare"})

	var out strings.Builder
	if err := WriteText(&out, &a, false); err != nil {
		t.Fatal(err)
	}
	for phrase, want := range map[string]int{"common": 11, "rare": 1, "489 more definitions": 1, "/app250 ": 1} {
		if got := strings.Count(out.String(), phrase); got != want {
			t.Errorf("%q appears %d times, want %d", phrase, got, want)
		}
	}
}
