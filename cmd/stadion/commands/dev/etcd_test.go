package dev

import (
	"net"
	"net/url"
	"path/filepath"
	"testing"
)

// The embedded etcd retries with other ports if a port is taken between being chosen and being bound.
func TestDevEtcdTriesOtherPorts(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for name, bad := range map[string]int{"the clients' port": 1, "the peers' port": 2} {
		n := 0
		e, endpoint, err := startEtcd(filepath.Join(t.TempDir(), "etcd"), func() (url.URL, error) {
			if n++; n == bad {
				return url.URL{Scheme: "http", Host: taken.Addr().String()}, nil
			}
			return freeLoopbackURL()
		}, etcdFatalHook{})
		if err != nil {
			t.Errorf("start with %s in use failed: %v", name, err)
			continue
		}
		if n != 4 || endpoint == "http://"+taken.Addr().String() {
			t.Errorf("with %s in use: tried %d ports and listens on %s, want 4 and a free port", name, n, endpoint)
		}
		e.Close()
	}
	if _, _, err := startEtcd(filepath.Join(t.TempDir(), "etcd"), func() (url.URL, error) {
		return url.URL{Scheme: "http", Host: taken.Addr().String()}, nil
	}, etcdFatalHook{}); err == nil {
		t.Error("etcd started although its ports are in use, want an error")
	}
}
