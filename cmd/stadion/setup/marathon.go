package setup

import (
	"context"
	"maps"
	"strings"

	"stadion/cmd/stadion/installation"
)

// inspect checks the engines of a new cluster, and adds the settings of the Marathon on this machine to the operator's flags.
func (r *run) inspect(ctx context.Context) error {
	switch {
	case r.join != nil:
		return r.inspectJoin(ctx)
	case !r.isCreatingSettings() || r.restored.Files != nil:
		return nil
	}

	var err error
	r.marathon, err = r.Inspect(ctx)
	if err != nil || r.marathon == nil {
		return err
	}

	r.adopt(r.marathon.Local)
	if withCredentials := r.marathon.Local.Flags["takeover_from"]; withCredentials != "" {
		r.ServerFlags["takeover_from"] = withCredentials
	}
	return nil
}

// inspectJoin gives a joining server the host name and the address of the Marathon on its machine, and its certificate if the
// cluster needs one.
func (r *run) inspectJoin(ctx context.Context) error {
	cluster, host := r.join.cluster, r.machine.Host
	if len(cluster.MarathonMembers) > 0 {
		r.adopt(r.InspectJoin(ctx, cluster.MarathonMembers, cluster.NeedsOwnCertificate))
	}

	// One server that listens on all addresses would defeat the restriction of the others, because it forwards requests.
	if cluster.HasListenAddress {
		r.adopt(LocalSettings{Flags: map[string]string{"http_address": r.machine.Host, "https_address": r.machine.Host}})
	}

	if r.machine.Host != host {
		return r.prepareJoin(ctx) // The cluster must also reach this host.
	}
	return nil
}

// adopt sets the flags that the operator has not set.
func (r *run) adopt(local LocalSettings) {
	if local.Origins != nil {
		r.origins = local.Origins
	}

	// A machine cannot change its host once it has the cluster's CA.
	host := strings.ToLower(local.Flags["hostname"])
	if installation.IsValidHost(host) && r.ServerFlags["hostname"] == "" && !r.Layout.Has(installation.CAFile) {
		r.machine.Host = host
	}

	merged := map[string]string{}
	maps.Copy(merged, local.Flags)
	maps.DeleteFunc(merged, func(name, value string) bool { return value == "" || name == "hostname" })
	maps.Copy(merged, r.ServerFlags)
	r.ServerFlags = merged
}
