package status

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/leader/observed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// wiringOf returns the addresses, hosts, files and secrets of a definition.
func (r *Reader) wiringOf(spec core.RunSpec) types.Wiring {
	ports := routing.StateWithoutTasks(spec).Definition.Ports
	return types.Wiring{
		HasRoutes: observed.HasRoutes(spec),
		Addresses: r.vipAddresses(ports),
		Hosts:     routing.DeclaredHosts(spec),
		Files:     configFilePaths(spec),
		Secrets:   r.secretUses(spec),
	}
}

// MainVIP returns the preferred VIP of a definition as host:port, or "" if it has none.
func (r *Reader) MainVIP(spec core.RunSpec) string {
	return cmp.Or(r.vipAddresses(routing.StateWithoutTasks(spec).Definition.Ports)...)
}

// vipAddresses returns the VIPs of ports as host:port. Named VIPs come first, because they are the same in every cluster.
func (r *Reader) vipAddresses(ports []routing.PortDefinition) []string {
	var named, numeric []string
	for _, port := range ports {
		for _, vip := range discovery.ParseVIPs(port.Labels) {
			if vip.Name == "" {
				numeric = append(numeric, netip.AddrPortFrom(vip.Addr, vip.Port).String())
			} else {
				named = append(named, discovery.VIPHost(vip.Name, r.Framework)+":"+strconv.Itoa(int(vip.Port)))
			}
		}
	}
	return slices.Compact(append(named, numeric...))
}

// configFilePaths returns the sorted paths at which the containers of an app or pod get configuration files.
func configFilePaths(spec core.RunSpec) (paths []string) {
	switch s := spec.(type) {
	case *core.App:
		if s.Container == nil {
			return nil
		}
		for _, v := range s.Container.Volumes {
			if v.Content != nil {
				paths = append(paths, v.ContainerPath)
			}
		}
	case *core.Pod:
		for _, c := range s.Containers {
			for _, mount := range c.VolumeMounts {
				if slices.ContainsFunc(s.Volumes, func(v core.PodVolume) bool { return v.Name == mount.Name && v.Content != nil }) {
					paths = append(paths, mount.MountPath)
				}
			}
		}
	}

	slices.Sort(paths)
	return slices.Compact(paths)
}

// secretUses returns the value of Wiring.Secrets.
func (r *Reader) secretUses(spec core.RunSpec) []types.SecretUse {
	declared := offers.SecretsOf(spec)
	if len(declared) == 0 {
		return nil
	}

	sources := maps.Collect(r.Offers.Secrets.ReadSources(declared))
	targets := secretTargets(spec)
	outdated := map[offers.SecretSource][]core.InstanceID{}
	finder := explain.NewOldSecretFinder(r.View, r.Offers.Secrets)
	for i := range r.View.InstancesOf(spec.SpecID()) {
		for _, old := range finder.Find(i) {
			outdated[old.Source] = append(outdated[old.Source], i.ID)
		}
	}

	var troubled, others []types.SecretUse
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		source, isRead := sources[name]
		use := types.SecretUse{Source: declared[name].Source, Targets: targets[name], IsUntracked: !isRead}

		// A stored definition can name the secret of another team, whose state must stay hidden.
		if isRead && source.IsInScopeOf(spec.SpecID()) {
			status, _ := r.View.SecretStatus(source.String())
			use.Problem = status.Error
			use.OutdatedCount = len(outdated[source])
			use.Outdated = outdated[source][:min(use.OutdatedCount, types.MaxNamedInstances)]
			if source.MayBeStored() {
				use.Path = source.Path
			}
		}

		if use.DescribeState() == "" {
			others = append(others, use)
		} else {
			troubled = append(troubled, use)
		}
	}
	return append(troubled, others...)
}

// secretTargets returns the sorted files and variables that receive each secret of a definition, by the secret's name.
func secretTargets(spec core.RunSpec) map[string][]string {
	targets := map[string][]string{}
	for _, c := range offers.SecretsByContainer(spec) {
		for variable, name := range c.Variables {
			targets[name] = append(targets[name], "$"+variable)
		}
		for _, mount := range c.Mounts {
			targets[mount.Secret] = append(targets[mount.Secret], mount.Path)
		}
	}

	for name, list := range targets {
		slices.Sort(list)
		targets[name] = slices.Compact(list)
	}
	return targets
}
