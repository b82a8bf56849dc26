package dev

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/commands/dev/demo"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/core/format"
	"stadion/marathonapi/client"
)

// demoOfferInterval lets the shop start quickly, although its database needs several rounds of offers.
const demoOfferInterval = 100 * time.Millisecond

// setDemoFlags checks the flags of stadion dev --demo and sets their defaults.
func setDemoFlags(f *flags.Values) error {
	if f.Gateway.HTTP == "" || !canEmbedGateway(f) {
		return server.Errorf(server.ExitFlag, "--demo needs the gateway, so it cannot be combined with an empty --gateway_http, "+
			"--disable_http, or --http_credentials_file without --http_credentials")
	}

	// The shop's tasks need the gateway's port before the gateway has opened it, so port 0 is resolved here.
	l, err := net.Listen("tcp", f.Gateway.HTTP)
	if err != nil {
		return server.Errorf(server.ExitBind, "cannot open the gateway's port: %w; stop the other program, "+
			"or set --gateway_http 127.0.0.1:0", err)
	}
	defer l.Close()
	if err := f.Set("gateway_http", l.Addr().String()); err != nil {
		return err
	}

	// This overrides nothing, because only stadion minimesos has the flag --allocation_interval.
	f.Emulator.AllocationInterval = demoOfferInterval

	// The shop is this binary, which only the emulator can run.
	return f.SetDefaults(map[string]string{"logging_level": "warn", "default_engine": "mesos"})
}

// serveDemo runs the server and the example shop until ctx is canceled or one of them fails.
func serveDemo(ctx context.Context, f *flags.Values, dir string, run func(ctx context.Context, onReady func(url string)) error) error {
	shop := &demo.Shop{Dir: dir, Gateway: f.Gateway.HTTP, Out: os.Stdout}
	if err := shop.Install(); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	var shopErr error
	isStarted := false
	err := run(ctx, func(url string) {
		if isStarted { // The server has restarted.
			return
		}

		isStarted = true
		running.Go(func() {
			defer stop()
			if err := runShop(ctx, f, shop, url); ctx.Err() == nil {
				shopErr = err
			}
		})
	})
	stop()
	running.Wait()
	return errors.Join(shopErr, err)
}

// runShop connects the shop to the server at url and runs it.
func runShop(ctx context.Context, f *flags.Values, shop *demo.Shop, url string) error {
	user, password, _ := strings.Cut(f.Access.Credentials, ":")
	api, err := client.New([]string{url}, client.Options{User: user, Password: password, IsInCluster: true})
	if err != nil {
		return err
	}

	// The suggested commands must not change another cluster that the user has logged in to.
	stadion := format.ShellQuote(os.Args[0])
	if urls, _, err := (cli.Connection{}).Resolve(); err != nil || !slices.Equal(urls, []string{url}) {
		stadion += " --server " + url
	}
	return shop.Run(ctx, api, url, stadion)
}
