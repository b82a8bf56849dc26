package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/setup"
)

// recoverPod implements stadion recover in a pod of the Helm chart.
func recoverPod(ctx context.Context, f *flags.Values, r setup.Recovery) error {
	archive, err := member.SelectData(ctx, options.PodLayout, f.Hostname, r.Backup, os.Stdout)
	if errors.Is(err, installation.ErrHasQuorum) {
		return recoverStore(ctx, f)
	}
	if err != nil {
		return frame.WithSetupExitCode(err)
	}

	restored, err := loadSelectedData(ctx, archive)
	if err != nil {
		return frame.WithSetupExitCode(err)
	}

	fmt.Println("This pod will start a new etcd cluster. The other pods will set their data aside and join it.")
	err = r.Approve(os.Stdout, func() (err error) {
		archive.EngineCheck, err = checkEngines(ctx, f, restored, f.Force, 0)
		return err
	})
	if err != nil || r.IsDryRun {
		return frame.WithSetupExitCode(err)
	}

	if err := member.Recover(ctx, f.Hostname, archive); err != nil {
		return frame.WithSetupExitCode(err)
	}
	fmt.Println(`Recovered the cluster. The servers continue by themselves. Check them with "stadion cluster".`)
	return nil
}
