package server

import (
	"context"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"stadion/leader/store"
)

// maxPreloadWait limits how long the history delays the start of a server, so that a liveness probe does not kill it.
const maxPreloadWait = 15 * time.Second

// startPreloader starts to copy the history in the background, and waits until the copy is complete. A server that
// responds to requests can therefore take over quickly, which a rolling upgrade of the servers relies on.
func startPreloader(ctx context.Context, background *sync.WaitGroup, client *clientv3.Client, o Options) *store.Preloader {
	p := store.NewPreloader(client, store.Options{Prefix: o.Store.Prefix})
	background.Go(func() {
		p.Run(ctx, func(err error) {
			o.Log.Warn("cannot preload the history; a failover to this server may be slower", zap.Error(err))
		})
	})

	select {
	case <-p.Ready():
	case <-time.After(maxPreloadWait):
	}
	return p
}
