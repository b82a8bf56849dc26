package setup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"stadion/cmd/stadion/installation"
)

// UpgradeCommand is the hidden subcommand with which the package runs Upgrade before it restarts the units.
const UpgradeCommand = "upgrade-machine"

// Upgrade creates the directories, exit files and units that a machine lacks because an older build has set it up. It needs no
// other machine. It changes and deletes nothing that exists, so the operator's changes survive and an older build still runs.
// It does nothing on a machine that has not finished its setup.
//
// Upgrade adds no setting, because it cannot distinguish a new setting from one that the operator has removed. A newer build must
// therefore have a default for everything that the environment files and units of an older one lack.
func Upgrade(ctx context.Context, l installation.Layout) error {
	machine, err := l.Machine()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !machine.IsComplete {
		return err
	}

	r := &run{Options: Options{Layout: l}, machine: machine}
	if err := r.makeDirectories(); err != nil {
		return err
	}
	if err := r.planUnits(); err != nil {
		return err
	}

	lacksUnit := slices.ContainsFunc(r.files, func(f file) bool { return strings.HasPrefix(f.name, unitDir) && !l.Has(f.name) })
	if err := r.writeMissingFiles(); err != nil || !lacksUnit {
		return err
	}
	return installation.Systemctl(ctx, "daemon-reload")
}
