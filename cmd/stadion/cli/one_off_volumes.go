package cli

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// runOnVolumes implements "run --from --volumes". It runs a command on the volumes of each current instance of a suspended app, one
// instance after another, and stops at the first failure.
func (c *invocation) runOnVolumes(o *runJobOptions, app *core.App, command []string) error {
	volumes, err := c.findCurrentVolumes(app)
	if err != nil {
		return err
	}

	owners := instancesOf(volumes)
	for n, owner := range owners {
		host := volumes[slices.IndexFunc(volumes, func(v volume) bool { return v.Instance == owner })].Host
		c.log.PrintLine("Running on the volumes of instance %s on %s.", format.ShortID(owner), host)

		err := c.runOneOffJob(o, app, command, owner)
		if err != nil && len(owners) > 1 {
			c.log.PrintLine("The command has succeeded on %d of %d instances, and stopped at %s.", n, len(owners), format.ShortID(owner))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findCurrentVolumes returns the volumes that a suspended app would start on. The definition may come from a file.
func (c *invocation) findCurrentVolumes(app *core.App) ([]volume, error) {
	deployed, err := c.findSpec(string(app.ID))
	if err != nil {
		return nil, err
	}
	if !deployed.IsResident() {
		return nil, exitErrorf(exitUsage, "%s has no persistent volumes. Omit --volumes.", app.ID)
	}

	// A file that mounts a misnamed volume would let the command back up an empty directory, and exit with 0.
	if got, want := volumeNames(app), volumeNames(deployed); got != want {
		return nil, exitErrorf(exitUsage, "The definition must have the persistent volumes of %s, which are: %s. It has: %s.",
			app.ID, want, cmp.Or(got, "none"))
	}

	if err := c.checkSuspended(deployed); err != nil {
		return nil, err
	}

	volumes, err := c.fetchVolumes(func(v volume) bool { return v.Spec == app.ID && v.State == volumeUsed })
	if err == nil && len(volumes) == 0 {
		return nil, exitErrorf(exitUsage, "%s has no current volumes. Start it once to create them, and suspend it again.", app.ID).
			withHint("Start it: %s", c.commandf("scale %s 1 --wait", app.ID))
	}
	return volumes, err
}

// volumeNames returns the sorted names of the persistent volumes of a spec, separated by commas.
func volumeNames(spec core.RunSpec) string {
	var names []string
	for _, v := range core.PersistentVolumes(spec) {
		names = append(names, v.Name)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
