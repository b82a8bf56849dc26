package replace

import (
	"context"
	"os"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/replace/retire"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/setup"
	"stadion/cmd/stadion/takeover"
	"stadion/leader/store"
)

// runRetire implements stadion takeover retire.
func runRetire(ctx context.Context, f *flags.Values) error {
	return frame.WithSetupExitCode(retireMarathon(ctx, f.IsConfirmed))
}

func retireMarathon(ctx context.Context, isConfirmed bool) error {
	layout := installation.Layout{}
	lock, err := setup.Lock(layout)
	if err != nil {
		return err
	}
	defer lock.Close()

	machine, serverFlags, err := readPreparedTakeover(layout)
	if err != nil {
		return err
	}
	storage, err := options.Store(serverFlags)
	if err != nil {
		return err
	}

	afterStep, err := server.StepFailpoint()
	if err != nil {
		return err
	}
	cluster, err := layout.Connect(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()

	// The server can change the shared settings, so root opens no file that they name.
	source := takeover.Source{URL: serverFlags.Takeover.URL, CAFile: installation.TrustedCAsFile, ZooKeeper: serverFlags.ZooKeeperURL}
	return retire.Run(ctx, retire.Options{
		Layout:    layout,
		Store:     store.New(cluster.Etcd, store.Fence{}, store.Options{Prefix: storage.Prefix}),
		Host:      machine.Host,
		HTTPSPort: serverFlags.HTTP.TLSPort,
		Source:    source,
		Confirm:   func(ctx context.Context, question string) bool { return isConfirmed || promptYes(ctx, question) },
		AfterStep: afterStep,
		Out:       os.Stdout,
	})
}
