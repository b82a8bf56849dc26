package export

import (
	"os"
	"path/filepath"
	"testing"

	"stadion/offers/kubernetes/spectest"
)

// K-23: groups leave Stadion one at a time. The export of a group keeps the DNS rules of an earlier group, whether or not
// that group has been deleted from Stadion.
func TestDirectoryKeepsEarlierDNSRules(t *testing.T) {
	app := func(id, port string) Item {
		return Item{Spec: spectest.ParseWithDefaults(t, []byte(`{"id":"`+id+`","cmd":"serve",
			"portDefinitions":[{"port":`+port+`,"protocol":"tcp"}]}`))}
	}
	exportRules := func(dir string, others []Item, selected ...Item) string {
		if _, err := ToDirectory(testConfig(), dir, selected, &Settings{Others: others}); err != nil {
			t.Fatal(err)
		}
		rules, err := os.ReadFile(filepath.Join(dir, dnsFile))
		if err != nil {
			t.Fatal(err)
		}
		return string(rules)
	}
	blog, shop := app("/blog/web", "10000"), app("/shop/web", "10001")
	want := exportRules(t.TempDir(), nil, blog, shop)

	for _, remaining := range [][]Item{{blog}, nil} {
		dir := t.TempDir()
		exportRules(dir, nil, blog, app("/shop/web", "10002"))
		if got := exportRules(dir, remaining, shop); got != want {
			t.Errorf("with %d other apps in Stadion, the rules are\n%s\nwant\n%s", len(remaining), got, want)
		}
	}
}
