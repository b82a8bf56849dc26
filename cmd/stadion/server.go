package main

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
)

// runServer implements stadion server.
func runServer(ctx context.Context, f *flags.Values) error {
	log, err := newLogger(f.LoggingLevel)
	if err != nil {
		return err
	}

	if f.Mesos.Master == "" && f.Kubeconfig == "" {
		return exitWith(exitFlag, "flag --master is required for Mesos, or --kubeconfig for Kubernetes")
	}
	if len(f.Store.Etcd.Endpoints) == 0 {
		if f.ZooKeeperURL != "" {
			log.Warn("--zk is set, but Stadion stores its state in etcd; set --etcd_endpoints URL[,URL…]")
		}
		return exitWith(exitFlag, "flag --etcd_endpoints is required, because Stadion stores its state in etcd")
	}

	for {
		if isInChartPod(f) && !awaitQuorum(ctx, f, log) {
			return nil
		}

		err := runServerOnce(ctx, f, log)
		mustRestart := errors.Is(err, server.ErrRestart) || (isInChartPod(f) && canRestartInPod(err))
		if !mustRestart {
			return err
		}
		log.Info("restarting the server", zap.Error(err))
	}
}

// runServerOnce runs a server with new options and listeners, and leaves none of its goroutines running.
func runServerOnce(ctx context.Context, f *flags.Values, log *zap.Logger) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	o, err := serverOptions(f, log)
	if err != nil {
		return err
	}
	l, err := server.Listen(httpOptions(f))
	if err != nil {
		return err
	}
	return serve(ctx, f, l, o)
}

// serve logs a warning for each flag that is set but has no effect or differs from Marathon, and then runs the server.
func serve(ctx context.Context, f *flags.Values, l *server.Listeners, o server.Options) error {
	for _, warning := range f.Warnings() {
		o.Log.Warn(warning)
	}
	return server.Run(ctx, l, o)
}
