package store

import (
	"testing"

	"stadion/leader/store/etcdtest"
)

func TestHasForeignKeys(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	ctx := etcdtest.Context(t)
	fence := createLeaderKey(t, c)
	for _, prefix := range []string{"/marathon", "/teams/blue", "/teams/green/", "/"} {
		load(t, New(c, fence, Options{Prefix: prefix}))
	}

	for key, isForeign := range map[string]bool{
		"/marathon/servers/a:8080":  false,
		"/teams/green/v1/apps/web":  false,
		"/servers/b:8080":           false,
		"\x00":                      true,
		"/config":                   true,
		"/marathon":                 true,
		"/marathon-lb/x":            true,
		"/registry/pods/default/a":  true,
		"/teams/bluer":              true,
		"/teams/red/v1/schema":      true,
		"owner":                     true,
		"\xff\xff/after/all/stores": true,
	} {
		if _, err := c.Put(ctx, key, `{"version":1}`); err != nil {
			t.Fatal(err)
		}

		got, err := HasForeignKeys(ctx, c, "own/")
		if err != nil || got != isForeign {
			t.Errorf("HasForeignKeys() with the key %q = %t, %v; want %t", key, got, err, isForeign)
		}

		if _, err := c.Delete(ctx, key); err != nil {
			t.Fatal(err)
		}
	}

	for _, key := range []string{"own/machines/a", "/stray"} {
		if _, err := c.Put(ctx, key, ""); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := HasForeignKeys(ctx, c, "own/"); got || err != nil {
		t.Errorf("HasForeignKeys() in an etcd from setup = %t, %v; want false", got, err)
	}
}
