package store

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// HasForeignKeys reports whether another program has stored a key in etcd. The keys of Stadion lie below the prefix of any store, so
// several installations can share an etcd.
//
// A key below setupDir means that Stadion has created this etcd for itself. No key is foreign then, because nothing else would
// compact such an etcd, and one stray key would let it fill up.
func HasForeignKeys(ctx context.Context, c *clientv3.Client, setupDir string) (bool, error) {
	own, err := c.Get(ctx, setupDir, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return false, fmt.Errorf("list the keys of etcd: %w", err)
	}
	if own.Count > 0 {
		return false, nil
	}

	from := "\x00"
	for {
		next, err := c.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithKeysOnly(), clientv3.WithLimit(1))
		if err != nil {
			return false, fmt.Errorf("list the keys of etcd: %w", err)
		}
		if len(next.Kvs) == 0 {
			return false, nil
		}

		dir, err := findStoreDir(ctx, c, string(next.Kvs[0].Key))
		if err != nil {
			return false, err
		}
		if dir == "" {
			return true, nil
		}
		from = prefixEnd(dir)
	}
}

// findStoreDir returns a parent directory of a key that holds only the keys of a store, or "" if there is none.
func findStoreDir(ctx context.Context, c *clientv3.Client, key string) (string, error) {
	for n := range len(key) {
		if key[n] != '/' {
			continue
		}

		prefix, dir := key[:n+1], key[:n+1]
		if prefix == "/" {
			// Other programs keep their keys there too, so a store with that prefix has only its two directories.
			dir = key[:strings.IndexByte(key[1:], '/')+2]
			if dir != "/v1/" && dir != "/servers/" {
				continue
			}
		}

		found, err := c.Get(ctx, Options{Prefix: prefix}.root()+keySchema)
		if err != nil {
			return "", fmt.Errorf("read the schema below %q: %w", prefix, err)
		}

		// Another program can have a key of that name, but not with Stadion's value.
		for _, kv := range found.Kvs {
			if stored, err := parseSchema(kv.Value); err == nil && stored.String() == string(kv.Value) {
				return dir, nil
			}
		}
	}
	return "", nil
}
