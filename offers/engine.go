package offers

import (
	"slices"
	"strings"

	"stadion/core"
)

// LabelEngine is the label that selects the engine of an app or pod.
const LabelEngine = core.LabelEngine

// Engine is a cluster manager that sends offers.
type Engine struct {
	Name core.Engine
	// Unsupported lists the features of a definition that the engine cannot provide. It is nil if the engine supports
	// all features.
	Unsupported func(core.RunSpec) []string
	// HasPreflight is set if the engine has admission control, and responds to the call Preflight.
	HasPreflight bool
	// HasAutoscaler is set if the server requests new agents of this engine for instances that do not fit.
	HasAutoscaler bool
}

// HasAutoscaler reports whether the server requests new agents of the named engine for instances that do not fit.
func (c *Config) HasAutoscaler(name core.Engine) bool {
	return slices.ContainsFunc(c.Engines, func(e Engine) bool { return e.Name == name && e.HasAutoscaler })
}

// HasPreflight reports whether the named engine responds to the call Preflight. Any other engine rejects no instance in advance.
func (c *Config) HasPreflight(name core.Engine) bool {
	return slices.ContainsFunc(c.Engines, func(e Engine) bool { return e.Name == name && e.HasPreflight })
}

// HasEngine reports whether the named engine is configured.
func (c *Config) HasEngine(name core.Engine) bool {
	return slices.ContainsFunc(c.Engines, func(e Engine) bool { return e.Name == name })
}

// EngineNames returns the names of the configured engines, as used in labels and flags.
func (c *Config) EngineNames() []string {
	names := make([]string, len(c.Engines))
	for i, e := range c.Engines {
		names[i] = e.Name.String()
	}
	return names
}

// EngineSource is the setting that selects the engine of a definition.
type EngineSource string

// The values of EngineSource, in order of precedence.
const (
	SourceStored     EngineSource = "stored"
	SourceLabel      EngineSource = "label"
	SourceConstraint EngineSource = "constraint"
	SourceGroupFlag  EngineSource = "group_default"
	SourceDefault    EngineSource = "default_engine"
)

// SelectEngine returns the engine of a definition and the setting that selects it. If the setting is SourceConstraint,
// instances may run on any engine that satisfies the @engine constraint. In that case, the returned engine is the
// default that the server's flags select.
func (c *Config) SelectEngine(spec core.RunSpec) (core.Engine, EngineSource) {
	if name := spec.SpecVersionInfo().Engine; name != "" {
		return core.ParseEngine(name), SourceStored
	}
	if name, given := spec.SpecLabels()[LabelEngine]; given {
		return core.ParseEngine(name), SourceLabel
	}

	engine, source := c.DefaultEngine, SourceDefault
	for id := spec.SpecID(); len(c.EngineOfGroup) > 0 && id != core.Root; id = id.Parent() {
		if e, ok := c.EngineOfGroup[id]; ok {
			engine, source = e, SourceGroupFlag
			break
		}
	}

	if core.HasEngineConstraint(spec) {
		source = SourceConstraint
	}
	return engine, source
}

// EngineOf returns the engine that SelectEngine selects.
func (c *Config) EngineOf(spec core.RunSpec) core.Engine {
	engine, _ := c.SelectEngine(spec)
	return engine
}

// engineSupport records whether a definition can run on one engine.
type engineSupport struct {
	name        core.Engine
	selected    bool // new instances may be placed on this engine
	unsupported []string
}

// supportCheckCostMicros is the estimated cost of Engine.Unsupported, in microseconds on a slow machine.
const supportCheckCostMicros = 200

// selectEngines determines the engines on which the spec may run. A constraint on @engine overrides the default engines
// of the spec's groups and of the server, just as a constraint on @region overrides the home region.
func (c *Compiled) selectEngines(cfg *Config) {
	var source EngineSource
	c.engine, source = cfg.SelectEngine(c.spec)
	anyEngine := source == SourceConstraint

	for _, e := range cfg.Engines {
		f := engineSupport{name: e.Name, selected: anyEngine || e.Name == c.engine}

		// Resident instances may remain on an engine that is no longer selected, so a spec with volumes is checked
		// against all engines.
		if e.Unsupported != nil && (f.selected || len(c.volumes) > 0) {
			f.unsupported = e.Unsupported(c.spec)
			*c.cost += supportCheckCostMicros
		}
		c.engines = append(c.engines, f)
	}
}

// addExtraPorts handles the engines on which an instance needs more host ports than its definition requests. It stores
// the full list of ports for each such engine in c.portsByEngine.
func (c *Compiled) addExtraPorts(cfg *Config) {
	for engine, extraPorts := range cfg.ExtraHostPorts {
		all := slices.Clip(c.ports)
		for _, port := range extraPorts(c.spec) {
			if !slices.Contains(c.ports, int32(port)) {
				all = append(all, int32(port))
			}
		}
		if len(all) == len(c.ports) {
			continue
		}

		if c.portsByEngine == nil {
			c.portsByEngine = make(map[core.Engine][]int32)
		}
		c.portsByEngine[engine] = all
	}
}

// portsOn returns all host ports that an instance needs on an engine. The list starts with the requested ports.
func (c *Compiled) portsOn(e core.Engine) []int32 {
	if ports, ok := c.portsByEngine[e]; ok {
		return ports
	}
	return c.ports
}

// isSelectedFor reports whether the instance belongs on this engine. An instance with a reservation stays on the engine
// that has its volumes.
func (f *engineSupport) isSelectedFor(inst *core.Instance) bool {
	if inst.Reservation != nil && inst.Agent != nil {
		return f.name == inst.Agent.Engine
	}
	return f.selected
}

// RunsOn reports whether an instance of the spec may run on an engine.
func (c *Compiled) RunsOn(e core.Engine, inst *core.Instance) bool {
	for n := range c.engines {
		if f := &c.engines[n]; f.name == e {
			return f.isSelectedFor(inst) && len(f.unsupported) == 0
		}
	}
	return len(c.engines) == 0
}

// EngineNames returns the names of the engines on which an instance of the spec may run. The result is never nil.
func (c *Compiled) EngineNames(inst *core.Instance) []string {
	names := []string{}
	for n := range c.engines {
		if f := &c.engines[n]; f.isSelectedFor(inst) && len(f.unsupported) == 0 {
			names = append(names, f.name.String())
		}
	}
	return names
}

// Unsupported explains why an instance of the spec cannot run on any engine. It returns "" if the instance can run.
func (c *Compiled) Unsupported(inst *core.Instance) string {
	var reasons []string
	for n := range c.engines {
		f := &c.engines[n]
		if !f.isSelectedFor(inst) {
			continue
		}
		if len(f.unsupported) == 0 {
			return ""
		}
		reasons = append(reasons, f.name.String()+" does not support "+strings.Join(f.unsupported, "; "))
	}

	if len(reasons) == 0 && len(c.engines) > 0 {
		return "the engine " + c.engine.String() + " is not enabled on this server"
	}
	return strings.Join(reasons, "; ")
}
