package manual

import (
	"bytes"
	"testing"
)

// Words are counted as "wc -w" counts them.
const (
	maxWordsOfGuide     = 2_000
	maxWordsOfAllGuides = 60_000
)

// The guides are the index and all pages that it lists outside the reference.
func TestGuidesAreShort(t *testing.T) {
	s := repositorySite(t)
	guides := []*page{s.pages[indexPage]}
	for _, group := range s.navigation {
		if group.Title == "Reference" {
			continue
		}
		for _, entry := range group.Entries {
			guides = append(guides, entry.Page)
		}
	}

	const remedy = `see "What belongs where" in CONTRIBUTING.md`
	total := 0
	for _, p := range guides {
		words := len(bytes.Fields(p.source))
		if words > maxWordsOfGuide {
			t.Errorf("%s.md has %d words, want at most %d; %s", p.Name, words, maxWordsOfGuide, remedy)
		}
		total += words
	}

	t.Logf("%d guides have %d words", len(guides), total)
	if total > maxWordsOfAllGuides {
		t.Errorf("the guides have %d words, want at most %d; %s", total, maxWordsOfAllGuides, remedy)
	}
}
