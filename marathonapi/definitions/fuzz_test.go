package definitions

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/handlers/fixture"
)

// seed adds every fixture body, every definition and the two complete bodies to a corpus.
func seed(f *testing.F, prefix string) {
	f.Helper()
	all, err := fixture.Load("../testdata")
	if err != nil {
		f.Fatal(err)
	}
	for name, fx := range all {
		if len(fx.Request) > 0 && (strings.HasPrefix(name, prefix+"-") || strings.HasPrefix(fx.Path, "/v2/"+prefix)) {
			f.Add([]byte(fx.Request))
		}
	}
	for _, d := range loadDefinitions(f) {
		if d.Kind == prefix {
			f.Add([]byte(d.Request))
		}
	}
	if text, err := os.ReadFile("testdata/every_" + prefix + ".json"); err == nil {
		f.Add(text)
	}
	for _, body := range hostileBodies() { // F24
		if len(body) < 4<<10 {
			f.Add([]byte(body))
		}
	}
}

// checkAPIError fails the test unless the API can return err to a client.
func checkAPIError(t *testing.T, err error) {
	t.Helper()
	var e *core.Error
	if err != nil && (!errors.As(err, &e) || e.Kind == core.Internal || e.Message == "") {
		t.Fatalf("error = %v, want a client error with a message", err)
	}
}

// oldNetworkName reports whether an app has a network name that is valid only in the legacy form. As in Marathon,
// ipAddress.networkName can be any string.
func oldNetworkName(a *core.App) bool {
	return slices.ContainsFunc(a.Networks, func(n core.Network) bool {
		return n.Name != nil && !networkNamePattern.MatchString(*n.Name)
	})
}

// FuzzApp checks that decoding, normalizing, validating and encoding never panic and fail only with API errors. An
// accepted app must survive a round trip through the store and be accepted again as a replacement and as an update.
func FuzzApp(f *testing.F) {
	seed(f, "app")
	f.Fuzz(func(t *testing.T, body []byte) {
		c := allFeatures()
		a, err := c.CreateApp(body, newTree())
		if err != nil {
			checkAPIError(t, err)
			_, err = c.PutApps(body, true, true, newTree())
			checkAPIError(t, err)
			return
		}
		text := mustJSON(a)
		checkDecodes(t, a, text)
		tree := newTree()
		checkAPIError(t, validate(tree, c.SpecChange(tree, a)))
		tree.apply(c.SpecChange(tree, a))
		if _, err := c.PutApp(a.ID, text, false, tree); err != nil && !oldNetworkName(a) {
			t.Fatalf("replaced by itself: %v\n%s", err, text)
		}
		same, err := c.PutApp(a.ID, []byte(`{}`), true, tree)
		if err != nil || !core.SameTasks(same, a) {
			t.Fatalf("empty update: %v\nbefore %s\nafter  %s", err, text, mustJSON(same))
		}
	})
}

// FuzzUpdate checks that no update panics or mutates the stored app.
func FuzzUpdate(f *testing.F) {
	seed(f, "app")
	f.Fuzz(func(t *testing.T, body []byte) {
		c := allFeatures()
		tree := treeWith(t, c, benchApp)
		before := string(mustJSON(tree.specs["/prod/shop/web"]))
		a, err := c.PutApp("/prod/shop/web", body, true, tree)
		checkAPIError(t, err)
		if err == nil {
			checkDecodes(t, a, mustJSON(a))
			checkAPIError(t, validate(tree, c.SpecChange(tree, a)))
		}
		if after := string(mustJSON(tree.specs["/prod/shop/web"])); after != before {
			t.Fatalf("stored value changed\nbefore %s\nafter  %s", before, after)
		}
	})
}

// FuzzPod is like FuzzApp, for pods.
func FuzzPod(f *testing.F) {
	seed(f, "pod")
	f.Fuzz(func(t *testing.T, body []byte) {
		c := allFeatures()
		p, err := c.CreatePod(body, newTree())
		if err != nil {
			checkAPIError(t, err)
			return
		}
		text := mustJSON(p)
		checkDecodes(t, p, text)
		again, err := c.CreatePod(text, newTree())
		if err != nil || !again.SameDefinition(p) {
			t.Fatalf("reposting failed or changed the definition: %v\nbefore %s\nafter  %s", err, text, mustJSON(again))
		}
	})
}

// FuzzGroup checks that no group body causes a panic and that applying an accepted body is idempotent.
func FuzzGroup(f *testing.F) {
	seed(f, "group")
	f.Fuzz(func(t *testing.T, body []byte) {
		c, tree := allFeatures(), newTree()
		ch, err := c.PutGroup(core.Root, body, false, tree)
		checkAPIError(t, err)
		if err != nil {
			return
		}
		if err := validate(tree, ch); err != nil {
			checkAPIError(t, err)
			return
		}
		tree.apply(ch)
		again, err := c.PutGroup(core.Root, body, false, tree)
		checkAPIError(t, err)
		if n := len(again.Put) + len(again.Remove) + len(again.PutGroups) + len(again.RemoveGroups); err == nil &&
			n != 0 {
			t.Fatalf("the same body changed the tree twice: %s", summary(again))
		}
	})
}
