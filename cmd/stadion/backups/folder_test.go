package backups

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/cmd/stadion/backups/s3"
	"stadion/leader/store"
)

// keysOf expands words of the form HHMM-LINEAGE to keys.
func keysOf(words string) []string {
	var keys []string
	for word := range strings.FieldsSeq(words) {
		keys = append(keys, "shop/stadion-20200101T"+word[:4]+"00Z"+word[4:]+".tar.gz")
	}
	return keys
}

func TestExpired(t *testing.T) {
	for name, c := range map[string]struct {
		keys, want string
		isBlank    bool
	}{
		"one server":       {keys: "0900-A 1000-A 1100-A 1200-A", want: "0900-A 1000-A"},
		"two servers":      {keys: "1000-A 1030-A 1100-A 1130-A 1200-A", want: "1000-A"},
		"after an outage":  {keys: "0100-A 0200-A 1200-A", want: "0100-A"},
		"an outdated copy": {keys: "1200-A 2000-A 2100-A 2200-A"},
		"other objects":    {keys: "0100-B 0200-B 0300 0400 1100-A 1200-A"},
		"a blank state":    {keys: "0100-A 0200-A 0300-A-blank 1100-A-blank", isBlank: true, want: "0300-A-blank"},
	} {
		noon := time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC)
		uploaded := store.Manifest{Created: noon, Summary: store.Summary{Lineage: "A", IsBlank: c.isBlank}}
		got := Folder{Interval: time.Hour, Retention: 2}.expired(keysOf(c.keys), uploaded)
		if !slices.Equal(got, keysOf(c.want)) {
			t.Errorf("%s: expired() = %q, want %q", name, got, c.want)
		}
	}
}

func TestSelectNewest(t *testing.T) {
	for keys, want := range map[string]string{
		"0300-A 0100- 0200-A": "0300-A",
		"0100-A 0200-B-blank": "0100-A",
		"0100-A-blank":        "0100-A-blank",
		"0100-A 0200-B":       "",
		"":                    "",
	} {
		got, err := selectNewest(s3.Location{}, keysOf(keys))
		if (err != nil) != (want == "") || got.Key != strings.Join(keysOf(want), "") {
			t.Errorf("selectNewest(%s) = %s, %v; want %q", keys, got, err, want)
		}
	}
}

func TestBackupFromTheFutureIsNotSelected(t *testing.T) {
	keys := append(keysOf("0100-A"), "shop/stadion-29990101T010000Z-A.tar.gz")
	if got, err := selectNewest(s3.Location{}, keys); err == nil {
		t.Errorf("selectNewest() = %s, want an error", got)
	}
}

func TestFolderHoldsPlainAndEncryptedBackups(t *testing.T) {
	keys := keysOf("0100-A 0200-A 1100-A")
	keys[1] += ".age"
	keys[2] += ".age"

	if got, err := selectNewest(s3.Location{}, keys); got.Key != keys[2] || err != nil {
		t.Errorf("selectNewest() = %s, %v; want %s", got, err, keys[2])
	}
	uploaded := store.Manifest{Created: time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC), Summary: store.Summary{Lineage: "A"}}
	if got := (Folder{Interval: time.Hour, Retention: 2}).expired(keys, uploaded); !slices.Equal(got, keys[:2]) {
		t.Errorf("expired() = %q, want %q", got, keys[:2])
	}
}
