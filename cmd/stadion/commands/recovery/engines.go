package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/setup"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers/fence"
	"stadion/offers/kubernetes/translate"
	"stadion/offers/mesos"
)

const (
	masterTimeout   = 15 * time.Second // for one list from the Mesos master
	maxListedAgents = 5
)

// RunCheckEngines implements setup.CheckEnginesCommand.
func RunCheckEngines(ctx context.Context) error {
	f, err := flags.Server.Parse(nil, os.Environ())
	if err != nil {
		return err
	}
	archive, err := store.ReadBackup(os.Stdin)
	if err != nil {
		return err
	}
	restored, err := loadSelectedData(ctx, archive)
	if err != nil {
		return err
	}

	check, err := checkEngines(ctx, f, restored, slices.Contains(os.Args, "--force=true"), 0)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.NewFile(setup.CheckResultFD, "result")).Encode(check)
}

// checkEngines returns an error if a scheduler controls the tasks in a state or, unless isForced is set, if an engine cannot
// rule that out. The result is nil if the flags name no engine. It changes nothing and takes up to 35 seconds. A scheduler
// of the replaced generation is ignored, unless that number is 0.
func checkEngines(ctx context.Context, f *flags.Values, restored *state.View, isForced bool, replaced uint64) (*fence.Check, error) {
	engines, err := options.Engines(f, f.Hostname, &machine.Config{}, &translate.PodPatches{})
	if err != nil {
		return nil, err
	}
	if len(engines) == 0 {
		fmt.Println("Without --master or --kubeconfig, the first server checks that no other scheduler is running.")
		return nil, nil
	}

	if err := printNewerTasks(ctx, f, restored); err != nil {
		fmt.Printf("Warning: cannot compare the data with the tasks on Mesos: %v\n", err)
	}

	newFramework, err := checkKubernetesCluster(ctx, f, restored, isForced)
	if err != nil {
		return nil, err
	}

	fmt.Println("Checking that no other server controls the tasks. This can take half a minute.")
	generations := make([]uint64, len(engines))
	checks, ctx := errgroup.WithContext(ctx)
	for n, e := range engines {
		checks.Go(func() error {
			read := e.HolderReader(restored.Connection(e.Name).FrameworkID)
			h, err := fence.CheckVacant(ctx, read.Ignoring(replaced))
			generations[n] = h.Generation
			if err == nil && h.Presence == fence.Unknown {
				err = errors.New("the master does not show the framework, because it is new, has just restarted or has an ACL " +
					"(after a restart, wait until its agents have registered)")
			}

			switch {
			case errors.Is(err, fence.ErrOccupied):
				return fmt.Errorf("%w; the cluster is not lost, so repair the connection to it, or stop all its servers first", err)
			case err != nil && !isForced:
				return fmt.Errorf("check for a running scheduler on %s: %w; the cluster may still be running, so repair the "+
					"connection, or stop all old servers and add --force", e.Name, err)
			case err != nil && e.Name == core.Mesos:
				fmt.Println(`If this Mesos is new, the apps will wait in safe mode until you run "stadion cluster end-safe-mode".`)
			case e.Name == core.Mesos && !isForced:
				return checkAgentsRegistered(ctx, f, restored)
			}
			return nil
		})
	}

	err = checks.Wait()
	return &fence.Check{Generation: slices.Max(generations), NewFramework: newFramework}, err
}

// checkAgentsRegistered returns an error while a restarted Mesos master waits for agents. The recovery would not inherit their
// tasks, so it would interrupt their traffic and could start their apps a second time.
func checkAgentsRegistered(ctx context.Context, f *flags.Values, restored *state.View) error {
	if restored.Connection(core.Mesos).FrameworkID == "" {
		return nil
	}

	master, err := options.MasterAccess(f)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, masterTimeout)
	defer cancel()
	hosts, err := mesos.AwaitedAgents(ctx, master)
	if err != nil {
		return fmt.Errorf("%w; repair the connection, or add --force", err)
	}

	if len(hosts) > 0 {
		return fmt.Errorf("the Mesos master has restarted and still waits for %s (%s), whose apps could run twice; try again when "+
			"it has stopped waiting, by default after at most 10 minutes, or add --force if these agents are lost",
			format.Count(len(hosts), "agent"), format.List(hosts, maxListedAgents))
	}
	return nil
}

// checkKubernetesCluster returns the framework ID with which a state continues in another Kubernetes cluster, or "" if the cluster
// is the same. The old cluster cannot be checked for running pods, so the move is an error unless isForced is set.
func checkKubernetesCluster(ctx context.Context, f *flags.Values, restored *state.View, isForced bool) (string, error) {
	stored := restored.Connection(translate.EngineName).FrameworkID
	if f.Kubeconfig == "" || stored == "" {
		return "", nil
	}

	cfg, err := options.ServerKubernetes(f)
	if err != nil {
		return "", err
	}
	framework, err := cfg.FrameworkID(ctx, stored)

	switch {
	case err != nil && isForced, framework == stored:
		return "", nil
	case err != nil:
		return "", fmt.Errorf("%w; repair the connection, or stop all old servers and add --force", err)
	case !isForced:
		return "", errors.New("the selected data belongs to another Kubernetes cluster, where its pods may still run; check " +
			"--kubeconfig, or add --force if that cluster is lost")
	}
	fmt.Println("The selected data belongs to another Kubernetes cluster. Its apps will be launched in this one.")
	return framework, nil
}

// printNewerTasks lists the tasks on Mesos that a state lacks. They are the only evidence of changes on the lost machines.
func printNewerTasks(ctx context.Context, f *flags.Values, restored *state.View) error {
	framework := restored.Connection(core.Mesos).FrameworkID
	if f.Mesos.Master == "" || framework == "" {
		return nil
	}

	master, err := options.MasterAccess(f)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, masterTimeout)
	defer cancel()
	newer, err := mesos.ActiveTasks(ctx, master, framework)
	if err != nil {
		return err
	}

	for i := range restored.Instances() {
		for _, task := range i.Tasks {
			delete(newer, task.ID)
		}
	}

	if len(newer) > 0 {
		fmt.Println("These tasks on Mesos are newer than the selected data. They keep running, but their definitions may be lost:")
	}
	for _, id := range slices.Sorted(maps.Keys(newer)) {
		fmt.Printf("  %s\n", id)
	}
	return nil
}
