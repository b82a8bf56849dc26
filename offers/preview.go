package offers

import "stadion/core"

// Preview is the launch that would replace a running instance of an app on the same agent and ports.
type Preview struct {
	Task *TaskInfo // has a new task ID, only scalar resources and no secrets
	Role string    // the role to which the resources would be allocated
	// AcceptsRole reports whether the launch may use resources that are reserved for a role. The role of unreserved
	// resources is "*".
	AcceptsRole func(role string) bool
}

// PreviewLaunch builds the launch of an app with the code that builds real launches. The instance must have an agent and
// a task.
func PreviewLaunch(cfg *Config, app *core.App, i *core.Instance) Preview {
	next := *i
	if i.Reservation == nil {
		next.Role = app.SpecRole()
	}

	t := attempt{cfg: cfg, offer: &Offer{Agent: i.Agent}, need: &Need{Spec: app}, c: Compile(cfg, app), inst: &next}
	t.prepare()

	scalar := func(name string, amount int64) []Resource {
		return []Resource{{Name: name, Type: Scalar, Value: fromMilli(amount)}}
	}
	taken := consumedScalars{
		cpus: scalar("cpus", t.required.cpus),
		mem:  scalar("mem", t.required.mem),
		disk: scalar("disk", t.required.disk),
		gpus: scalar("gpus", t.required.gpus),
	}

	ports := make([]int, len(t.c.ports))
	copy(ports, i.Tasks[0].HostPorts)

	m := Match{Consumed: taken.concat(nil, nil)}
	t.launchApp(&m, taken, nil, nil, ports)

	filter := t.filter()
	return Preview{
		Task:        m.Operations[0].Launch,
		Role:        t.role,
		AcceptsRole: func(role string) bool { return app.IsResident() || filter.acceptsRole(role) },
	}
}
