package main

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"stadion/cmd/stadion/flags"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers/fence"
	"stadion/offers/kubernetes/translate"
)

// checkNoLiveScheduler returns an error that wraps fence.ErrOccupied if a server with the given flags and state would meet
// a running scheduler. Any other error means that an engine could not be read. It changes nothing and takes up to 35 seconds.
func checkNoLiveScheduler(ctx context.Context, f *flags.Values, restored *state.View) error {
	engines, err := enabledEngines(f, f.Hostname, &machine.Config{}, &translate.PodPatches{})
	if err != nil {
		return err
	}
	checks, ctx := errgroup.WithContext(ctx)
	for _, e := range engines {
		checks.Go(func() error {
			err := fence.CheckVacant(ctx, e.HolderReader(restored.Connection(e.Name).FrameworkID))
			if err != nil {
				return fmt.Errorf("check for a running scheduler on %s: %w", e.Name, err)
			}
			return nil
		})
	}
	return checks.Wait()
}
