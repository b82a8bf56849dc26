package assess

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/core/redact"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// The kinds of definitions.
const (
	KindApp  = "app"
	KindPod  = "pod"
	KindJob  = "job"
	KindFile = "file" // a file that cannot be parsed
)

// Definition is an app, pod or job to assess.
type Definition struct {
	ID     string // the ID of an app or pod, or the key of a job
	Kind   string
	Path   core.PathID
	Source string // the file or URL that the definition was read from
	// Specs holds the app or pod, or the tasks of a job. It is empty if the definition is invalid.
	Specs     []core.RunSpec
	Job       *core.Job // nil for an app or pod
	DependsOn []string  // IDs of apps, pods and groups, or keys of jobs

	Invalid    string // the reason that the definition cannot be used, or empty
	Violations string // the validation rules that an already deployed definition violates, or empty

	// IsContext marks a definition that is not assessed, but may call the assessed definitions or be called by them.
	IsContext bool
	// IsHidden marks a definition with IsContext whose ID must not appear in the result.
	IsHidden bool

	HasNoData bool             // the app or pod is known to have no persistent volumes on Mesos
	Objects   []inspect.Object // Secrets and volume claims that the specs use; nil if they were not looked up
	Rejection string           // the reason that the API server rejected a dry run, or empty
}

// FromSpec returns the Definition of an app or pod.
func FromSpec(spec core.RunSpec, groupDependencies []core.PathID) Definition {
	d := Definition{ID: string(spec.SpecID()), Kind: KindApp, Path: spec.SpecID(), Specs: []core.RunSpec{spec}}
	if spec.IsPod() {
		d.Kind = KindPod
	}

	for _, id := range slices.Concat(groupDependencies, spec.DependsOn()) {
		d.DependsOn = append(d.DependsOn, string(id))
	}
	if target, isBound := core.TargetOf(spec); isBound {
		d.DependsOn = append(d.DependsOn, string(target))
	}
	return d
}

// FromJob returns the Definition of a job or workflow.
func FromJob(job *core.Job) Definition {
	d := Definition{ID: string(job.Key), Kind: KindJob, Path: job.Key.Path(), Job: job}
	addTask := func(task *core.JobTask) {
		app := task.App(d.Path)
		app.Role = "*"
		d.Specs = append(d.Specs, app)
	}

	if job.Task != nil {
		addTask(job.Task)
	}

	for _, parent := range job.Parents {
		d.DependsOn = append(d.DependsOn, string(parent))
	}

	if job.Workflow == nil {
		return d
	}
	for _, step := range job.Workflow.Steps {
		if step.Task != nil {
			addTask(step.Task)
		} else {
			d.DependsOn = append(d.DependsOn, string(step.Job))
		}
	}
	return d
}

// Network describes how apps on the two engines find and reach each other.
type Network struct {
	Framework  string // the framework name in DNS names; empty means "marathon"
	HasGateway bool   // gateways serve names, VIPs and service ports on both engines
	IsRouted   bool   // Mesos containers and pods can reach each other's addresses
}

// Installed lists the parts of the network that a server knows to be in place, as opposed to planned.
type Installed struct {
	HasGateway bool // gateways serve names on both engines
	HasVIPs    bool // gateways serve VIPs to the tasks on Mesos
	HasPodDNS  bool // the servers make the gateway the name server of the pods that use its names
}

// Environment describes the Kubernetes cluster to which the definitions would move. The zero value means that nothing
// is known about the cluster.
type Environment struct {
	Network
	Installed      Installed
	HasPullSecrets bool // the servers have image pull Secrets
	HasFetchImage  bool // the servers have an image that downloads artifacts
	// Limitations returns the settings that prevent a spec from being translated to a Kubernetes pod, and those that the
	// translation drops. It may be nil.
	Limitations func(core.RunSpec) (unsupported, dropped offers.Limitations)
	// LacksPullSecrets is set if the cluster is known, but no image pull Secrets are configured for it.
	LacksPullSecrets bool
	// Secrets describes the server's providers of secrets, whose values need no Kubernetes Secret. It may be nil.
	Secrets *offers.SecretPolicy

	// IsBaseline is set if the namespace enforces the Pod Security level baseline, so that pods get no host ports.
	IsBaseline bool

	HasNodes bool            // the cluster's nodes are known, even if there are none
	Nodes    []inspect.Agent // the nodes that may run apps
	// PolicyOf returns the tolerations and the additional resources that a pod patch adds to a spec's pods (see
	// offers.Config). It may be nil.
	PolicyOf func(core.PathID) *offers.Policy
	// Zones records whether pods can resolve each DNS zone that NamesByZone returns. A zone that is missing from the
	// map was not checked.
	Zones map[string]bool
	// Remarks are added to the assumptions of the assessment, for example to name a lookup that failed.
	Remarks []string

	// openNodes points to the Nodes that accept pods. The checks filter it for each definition, and copies of the nodes would cost more
	// than all other work in a large cluster.
	openNodes []*inspect.Agent
}

// Assess applies all checks to the definitions.
func Assess(definitions []Definition, env Environment) *types.Assessment {
	env.Framework = cmp.Or(env.Framework, "marathon")
	for n := range env.Nodes {
		if node := &env.Nodes[n]; !node.Closed && !node.Unreachable {
			env.openNodes = append(env.openNodes, node)
		}
	}
	g := newGraph(definitions, discovery.FrameworkDomain(env.Framework))

	out := &types.Assessment{Assumptions: env.assumptions(), Items: []types.AssessedItem{}}
	for _, e := range g.entries {
		if e.IsContext {
			continue
		}

		item := e.assess(&env, g)
		e.verdict = item.Verdict
		switch item.Verdict {
		case types.Moves:
			out.Totals.Moves++
		case types.NeedsAttention:
			out.Totals.NeedsAttention++
		case types.CannotMove:
			out.Totals.CannotMove++
		}

		for _, f := range item.Findings {
			out.Commands = append(out.Commands, f.Commands...)
		}
		out.Items = append(out.Items, item)
	}

	out.Order = g.proposeOrder()
	out.Commands = sortedSet(out.Commands)
	return out
}

func (env *Environment) assumptions() []string {
	list := []string{"The gateway is not installed, so an app that moves disappears from Mesos-DNS and from its VIPs."}
	if env.HasGateway {
		list[0] = "The gateway serves names, VIPs and service ports on both engines, and runs on every agent and node."
	}
	if env.IsRouted {
		list = append(list, "Mesos containers and pods can reach each other's addresses.")
	}
	if env.IsBaseline {
		list = append(list, "The namespace enforces the Pod Security level baseline, so pods keep their users but get no host ports.")
	}
	if !env.HasNodes {
		list = append(list, "The cluster's nodes are unknown, so constraints, roles and resources were not matched.")
	}

	list = append(list, "Images were not pulled. An image that exists only on the Mesos agents cannot be checked; "+
		"push it to a registry that the nodes can reach.")
	for _, remark := range env.Remarks {
		list = append(list, sanitize(remark))
	}
	return list
}

var severityRank = map[types.Severity]int{types.SeverityBlocker: 0, types.SeverityAttention: 1, types.SeverityNote: 2}

// assess runs the checks on each spec of an entry and derives the verdict.
func (e *entry) assess(env *Environment, g *graph) types.AssessedItem {
	item := types.AssessedItem{
		ID:       e.name,
		Kind:     e.Kind,
		Path:     e.Path,
		Source:   sanitize(e.Source),
		Findings: []types.Finding{},
		Calls:    visibleIDs(e.calls),
		Callers:  visibleIDs(e.callers),
	}

	subjects := e.subjects
	if len(subjects) == 0 {
		subjects = []*subject{{}}
	}

	isReported := make(map[[2]string]bool)
	for _, s := range subjects {
		if s.spec != nil && env.Limitations != nil {
			s.unsupported, s.dropped = env.Limitations(s.spec)
		}

		for _, c := range checks {
			if s.spec == nil && !c.needsNoSpec {
				continue
			}

			run := &inspection{subject: s, entry: e, env: env, graph: g}
			c.run(run)
			item.Requires = append(item.Requires, run.steps...)

			for _, f := range run.findings {
				f.Name = c.name
				f.Field = sanitize(e.fieldName(f.Field))
				f.Reason = sanitize(f.Reason)
				f.Remedy = sanitize(f.Remedy)

				key := [2]string{f.Name, f.Reason}
				if !isReported[key] {
					isReported[key] = true
					item.Findings = append(item.Findings, f)
				}
			}
		}
	}

	item.Requires = sortedSteps(item.Requires)
	slices.SortStableFunc(item.Findings, func(a, b types.Finding) int {
		return severityRank[a.Severity] - severityRank[b.Severity]
	})

	item.Verdict = verdictOf(item.Findings)
	e.needsVolumeMove = item.Verdict != types.CannotMove && slices.ContainsFunc(item.Findings, func(f types.Finding) bool {
		return f.Name == "persistent-volume"
	})
	return item
}

// verdictOf decides whether a definition can move to Kubernetes. Its most severe finding decides.
func verdictOf(findings []types.Finding) types.Verdict {
	verdict := types.Moves
	for _, f := range findings {
		switch f.Severity {
		case types.SeverityBlocker:
			return types.CannotMove
		case types.SeverityAttention:
			verdict = types.NeedsAttention
		}
	}
	return verdict
}

// The checks report field names as they appear in apps. These tables translate the names for Metronome and Chronos
// jobs.
var (
	metronomeFields = strings.NewReplacer("container.", "", "fetch", "artifacts", "constraints", "placement.constraints")
	chronosFields   = strings.NewReplacer("container.docker.", "container.", "env.", "environmentVariables.",
		"cmd", "command", "args", "arguments")
)

func (d *Definition) fieldName(appField string) string {
	isSameForJobs := appField == "" || appField == "id" || strings.HasPrefix(appField, "labels.")
	switch {
	case d.Kind != KindJob || isSameForJobs:
		return appField
	case core.JobKey(d.ID).Dialect() == core.Chronos:
		return chronosFields.Replace(appField)
	}
	return "run." + metronomeFields.Replace(appField)
}

// maxMessageLength is the maximum number of characters in a reason or remedy. A limit is needed because both can quote
// parts of a definition.
const maxMessageLength = 600

// sanitize prepares text from a definition for a terminal. It replaces control characters and limits the length.
func sanitize(text string) string {
	oneLine := strings.Join(strings.Fields(text), " ")
	printable := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			return ' '
		}
		return r
	}, oneLine)
	return format.Truncate(printable, maxMessageLength)
}

// minSecretLength is the minimum length of a value that redactMessage treats as a secret. Replacing a short value such
// as "1" would make a message unreadable.
const minSecretLength = 8

// redactMessage removes credentials and the values of environment variables from a message that another component has
// produced.
func (s *subject) redactMessage(message string) string {
	for _, t := range s.texts {
		if t.Variable != "" && len(t.Value) >= minSecretLength {
			message = strings.ReplaceAll(message, t.Value, redact.Placeholder)
		}
	}
	return redact.String(message)
}

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
