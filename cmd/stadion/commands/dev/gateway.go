package dev

import (
	"context"
	"sync"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/version"
	"stadion/marathonapi/gateway"
)

// startDevGateway starts the gateway of stadion dev. The gateway is nil if it is disabled or cannot use the server's API.
// The returned function stops the gateway and waits for it to exit.
func startDevGateway(ctx context.Context, f *flags.Values, l *server.Listeners, log *zap.Logger) (*gateway.Gateway, func(), error) {
	if f.Gateway.HTTP+f.Gateway.HTTPS+f.Gateway.DNS == "" && !f.Gateway.ServicePorts {
		return nil, func() {}, nil
	}
	if !canEmbedGateway(f) {
		log.Warn("the embedded gateway is off, so apps have no URLs or virtual IPs; it needs plain HTTP, and beside " +
			"--http_credentials_file it needs its own user in --http_credentials")
		return nil, func() {}, nil
	}

	config, err := flags.DevGatewayConfig(f, "http://"+l.Addr().String())
	if err != nil {
		return nil, nil, server.Errorf(server.ExitFlag, "%w", err)
	}
	config.DNS.Version = version.String()
	g, err := gateway.New(config, log.Named("gateway"))
	if err != nil {
		return nil, nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { g.Run(ctx) })
	return g, func() {
		cancel()
		running.Wait()
	}, nil
}

// canEmbedGateway reports whether a gateway in the process of stadion dev can use the server's API.
func canEmbedGateway(f *flags.Values) bool {
	hasOnlyCredentialsFile := f.Access.CredentialsFile != "" && f.Access.Credentials == ""
	return f.HTTP.Plain && !hasOnlyCredentialsFile
}
