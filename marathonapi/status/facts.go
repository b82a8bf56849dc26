package status

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/leader/observed"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// specFacts summarizes the most important settings of a definition, omitting those that are not set.
func specFacts(spec core.RunSpec) []types.Fact {
	need := core.RequestedResources(spec)
	resources := []string{format.Count(need.CPUs, "CPU"), format.Size(need.Mem)}
	if need.Disk > 0 {
		resources = append(resources, format.Size(need.Disk)+" of disk")
	}
	if need.GPUs > 0 {
		resources = append(resources, format.Count(need.GPUs, "GPU"))
	}

	all := []types.Fact{{Name: "Version", Text: format.Version(spec)}, listFact("Image", core.Images(spec))}
	switch s := spec.(type) {
	case *core.App:
		all = append(all, appFacts(s)...)
	case *core.Pod:
		all = append(all, listFactFunc("Containers", s.Containers, func(c core.PodContainer) string { return c.Name }))
	}
	all = append(all, listFact("Per instance", resources),
		types.Fact{Name: "Engine", Text: spec.SpecVersionInfo().Engine},
		listFactFunc("Placement", spec.PlacementConstraints(), core.Constraint.Describe),
		listFactFunc("Depends on", spec.DependsOn(), func(id core.PathID) string { return string(id) }))
	if target, isBound := core.TargetOf(spec); isBound {
		all = append(all, types.Fact{Name: "Bound to", Text: string(target), App: target})
	}

	return slices.DeleteFunc(all, func(f types.Fact) bool { return f.Text == "" })
}

func appFacts(a *core.App) []types.Fact {
	command := strings.Join(a.Args, " ")
	if a.Cmd != nil {
		command = *a.Cmd
	}

	all := []types.Fact{{Name: "Command", Text: format.Truncate(redact.Command(command), specdiff.MaxValueLength/3)}}
	if !routing.HasOnlyUnusedPort(a) {
		all = append(all, servicePortFacts(a)...)
	}
	if c := a.Container; c != nil {
		isInWiring := func(v core.AppVolume) bool { return v.Secret != nil || v.Content != nil }
		all = append(all, listFactFunc("Volumes", slices.DeleteFunc(slices.Clone(c.Volumes), isInWiring), describeVolume))
	}
	return append(all, listFactFunc("Health", a.HealthChecks, func(h core.HealthCheck) string {
		return fmt.Sprintf("%s every %d s", observed.DescribeCheck(h), h.IntervalSeconds)
	}))
}

func servicePortFacts(a *core.App) []types.Fact {
	const name = "Service port"
	facts := []types.Fact{listFactFunc(name, a.PortDefinitions, func(p core.PortDefinition) string { return strconv.Itoa(p.Port) })}
	if a.Container == nil {
		return facts
	}

	describe := func(p core.PortMapping) string { return fmt.Sprintf("%d → %d", p.ServicePort, p.ContainerPort) }
	return append(facts, listFactFunc(name, a.Container.PortMappings, describe))
}

func describeVolume(v core.AppVolume) string {
	if v.Persistent != nil {
		return v.ContainerPath + " (" + format.Size(float64(v.Persistent.Size)) + ")"
	}
	return v.ContainerPath
}

func listFact(name string, values []string) types.Fact {
	return types.Fact{Name: name, Text: format.Truncate(format.List(values, 5), specdiff.MaxValueLength)}
}

func listFactFunc[T any](name string, list []T, describe func(T) string) types.Fact {
	values := make([]string, len(list))
	for n := range list {
		values[n] = describe(list[n])
	}
	return listFact(name, values)
}
