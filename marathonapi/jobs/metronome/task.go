package metronome

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

// RunSpec is the "run" object of a job or of a workflow step.
type RunSpec struct {
	CPUs           float64             `json:"cpus" need:"value" min:"0.01"`
	Mem            float64             `json:"mem" need:"value" min:"32"`
	Disk           float64             `json:"disk" need:"value" min:"0"`
	GPUs           int                 `json:"gpus" min:"0"`
	Cmd            string              `json:"cmd,omitempty"`
	Args           []string            `json:"args,omitzero"`
	User           string              `json:"user,omitempty"`
	Env            map[string]envValue `json:"env"`
	Placement      *placement          `json:"placement"`
	Artifacts      []artifact          `json:"artifacts"`
	MaxLaunchDelay int                 `json:"maxLaunchDelay" default:"3600" min:"1"`
	Docker         *docker             `json:"docker,omitempty"`
	UCR            *ucr                `json:"ucr,omitempty"`
	Volumes        []volume            `json:"volumes"`
	Restart        *restart            `json:"restart"`
	GraceSeconds   *float64            `json:"taskKillGracePeriodSeconds,omitempty" min:"0"`
	Secrets        map[string]secret   `json:"secrets"`
	Networks       []network           `json:"networks" max:"100"`
}

type envValue struct{ core.EnvValue }

func (v *envValue) UnmarshalJSON(b []byte) error {
	err := v.EnvValue.UnmarshalJSON(b)
	if err != nil || !v.isStringOrSecret(b) {
		return errors.New(`must be a string or {"secret": "name"}`)
	}
	return nil
}

// isStringOrSecret reports whether v, which was decoded from the given JSON, is a string or names a secret.
func (v *envValue) isStringOrSecret(encoded []byte) bool {
	return encoded[0] == '"' || v.Secret != ""
}

type placement struct {
	Constraints []constraint `json:"constraints"`
}

type constraint struct {
	Attribute string  `json:"attribute" need:"value"`
	Operator  string  `json:"operator" need:"value" enum:"IS|EQ|LIKE|UNLIKE"`
	Value     *string `json:"value,omitempty"`
}

type artifact struct {
	URI        string `json:"uri" need:"value"`
	Extract    bool   `json:"extract" default:"true"`
	Executable bool   `json:"executable"`
	Cache      bool   `json:"cache"`
}

type docker struct {
	Image          string           `json:"image" need:"value" min:"1"`
	ForcePullImage bool             `json:"forcePullImage"`
	Privileged     bool             `json:"privileged"`
	Parameters     []core.Parameter `json:"parameters"`
}

type ucr struct {
	Image struct {
		ID        string `json:"id" need:"value" min:"1"`
		Kind      string `json:"kind" default:"docker" enum:"docker|appc"`
		ForcePull bool   `json:"forcePull"`

		PullConfig *core.PullConfig `json:"pullConfig,omitempty"` // an extension of Stadion
	} `json:"image" need:"value"`
	Privileged bool `json:"privileged"`
}

type volume struct {
	ContainerPath string  `json:"containerPath" need:"value" min:"1"`
	HostPath      string  `json:"hostPath,omitempty"`
	Mode          string  `json:"mode,omitempty" enum:"RO|RW"`
	Secret        string  `json:"secret,omitempty"`
	Content       *string `json:"content,omitempty"` // an extension of Stadion
}

// isValid reports whether the volume is exactly one of a host volume, a secret volume and a configuration file.
func (v volume) isValid() bool {
	hasHostFields := v.HostPath != "" || v.Mode != ""
	switch {
	case v.Content != nil:
		return v.Secret == "" && !hasHostFields
	case v.Secret != "":
		return !hasHostFields
	}
	return v.HostPath != "" && v.Mode != ""
}

type restart struct {
	Policy   string `json:"policy" need:"value" enum:"NEVER|ON_FAILURE"`
	Deadline *int   `json:"activeDeadlineSeconds,omitempty" min:"0"`
}

type secret struct {
	Source string `json:"source" need:"value" min:"1"`
}

type network struct {
	Name   string            `json:"name,omitempty"`
	Mode   string            `json:"mode" need:"value" enum:"host|container/bridge|container"`
	Labels map[string]string `json:"labels,omitempty"`
}

// Labels that configure Stadion's extensions to Metronome.
const (
	labelAttempts = "STADION_JOB_MAX_ATTEMPTS"
	LabelTimeout  = "STADION_JOB_TIMEOUT_SECONDS"
	labelCatchUp  = "STADION_JOB_CATCH_UP"
)

const maxBackoffSeconds = 300 // maximum backoff between attempts

// ToTask normalizes r to the form that responses show, and converts it to a core.JobTask. It adds invalid fields to
// violations, with path as the prefix.
func (r *RunSpec) ToTask(cfg *definitions.Config, labels map[string]string, path string,
	violations *core.Violations) *core.JobTask {
	r.Placement = cmp.Or(r.Placement, &placement{Constraints: []constraint{}})
	r.Restart = cmp.Or(r.Restart, &restart{Policy: "NEVER"})
	r.validate(path, violations)

	t := &core.JobTask{
		Cmd:       nilIfEmpty(r.Cmd),
		Args:      slices.Concat(r.Args),
		User:      nilIfEmpty(r.User),
		CPUs:      core.Num(r.CPUs),
		Mem:       core.Num(r.Mem),
		Disk:      core.Num(r.Disk),
		GPUs:      r.GPUs,
		Container: r.container(),
		Env:       mapValues(r.Env, func(v envValue) core.EnvValue { return v.EnvValue }),
		Secrets:   mapValues(r.Secrets, func(s secret) core.Secret { return core.Secret(s) }),
		Labels:    mapValues(labels, strings.Clone),
		Retry:     r.retryPolicy(intLabel(labels, labelAttempts, violations)),
		TimeoutMs: 1000 * int64(intLabel(labels, LabelTimeout, violations)),
	}

	for n := range r.Placement.Constraints {
		c := &r.Placement.Constraints[n]
		if c.Operator == "EQ" {
			c.Operator = "IS"
		}
		if c.Value != nil {
			t.Constraints = append(t.Constraints,
				core.Constraint{Field: c.Attribute, Operator: c.Operator, Value: *c.Value, HasValue: true})
		}
	}

	for _, a := range r.Artifacts {
		t.Fetch = append(t.Fetch, core.Artifact{URI: a.URI, Extract: a.Extract, Executable: a.Executable, Cache: a.Cache})
	}
	for _, n := range r.Networks {
		t.Networks = append(t.Networks,
			core.Network{Name: nilIfEmpty(n.Name), Mode: n.Mode, Labels: mapValues(n.Labels, strings.Clone)})
	}
	if r.GraceSeconds != nil && *r.GraceSeconds >= 1 { // The DC/OS CLI sends 0 when no grace period is set.
		t.GraceSeconds = new(int(*r.GraceSeconds))
	}

	for _, d := range cfg.CheckTask(t) {
		if !strings.HasPrefix(d.Path, "/labels") {
			d.Path = path + strings.TrimSuffix(appToRunPaths.Replace(d.Path), "/")
		}
		violations.Add(d.Path, d.Errors...)
	}
	return t
}

// appToRunPaths converts the paths in an app's validation errors to the corresponding paths in a RunSpec.
var appToRunPaths = strings.NewReplacer("/constraints", "/placement/constraints", "/fetch", "/artifacts", "/container", "")

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// mapValues converts the values of a map with f. It returns nil for an empty map. An empty map is also nil after it has
// been loaded from the store, so the two compare as equal.
func mapValues[A, B any](in map[string]A, f func(A) B) map[string]B {
	if len(in) == 0 {
		return nil
	}
	out := make(map[string]B, len(in))
	for k, v := range in {
		out[k] = f(v)
	}
	return out
}

func intLabel(labels map[string]string, name string, violations *core.Violations) int {
	n, err := strconv.ParseUint(cmp.Or(labels[name], "0"), 10, 31)
	if err != nil {
		violations.Add("/labels/"+name, "must be a non-negative integer (0 disables it)")
	}
	return int(n)
}

// ParseCatchUp reads the catch-up policy for missed runs from a job's labels. It adds an entry to violations if the
// label's value is invalid.
func ParseCatchUp(labels map[string]string, violations *core.Violations) core.CatchUp {
	switch c := core.CatchUp(labels[labelCatchUp]); c {
	case core.CatchUpNone, core.CatchUpAll:
		return c
	case core.CatchUpLatest, "latest":
		return core.CatchUpLatest
	}
	violations.Add("/labels/"+labelCatchUp, "must be one of latest, none, all")
	return core.CatchUpLatest
}

func (r *RunSpec) retryPolicy(attempts int) core.Retry {
	deadline := r.Restart.Deadline
	hasNoTimeToRetry := deadline != nil && *deadline == 0
	if r.Restart.Policy == "NEVER" || hasNoTimeToRetry {
		return core.Retry{MaxAttempts: 1}
	}

	p := core.Retry{
		MaxAttempts: attempts,
		DelayMs:     1000,
		Factor:      2,
		MaxDelayMs:  1000 * int64(min(r.MaxLaunchDelay, maxBackoffSeconds)),
	}
	if deadline != nil {
		p.DeadlineMs = 1000 * int64(*deadline)
	}
	return p
}

func (r *RunSpec) container() *core.Container {
	c := &core.Container{Type: "MESOS"}
	for _, v := range r.Volumes {
		c.Volumes = append(c.Volumes, core.AppVolume{
			ContainerPath: v.ContainerPath,
			HostPath:      nilIfEmpty(v.HostPath),
			Mode:          v.Mode,
			Secret:        nilIfEmpty(v.Secret),
			Content:       v.Content,
		})
	}

	switch d := r.Docker; {
	case d != nil:
		c.Type = "DOCKER"
		c.Docker = &core.Docker{Image: d.Image, ForcePullImage: d.ForcePullImage, Privileged: d.Privileged, Parameters: d.Parameters}
	case r.UCR != nil:
		c.Docker = &core.Docker{Image: r.UCR.Image.ID, ForcePullImage: r.UCR.Image.ForcePull, PullConfig: r.UCR.Image.PullConfig}
	case len(c.Volumes) == 0:
		return nil
	}
	return c
}

// validate applies Metronome's validation rules and records invalid fields in violations.
func (r *RunSpec) validate(at string, violations *core.Violations) {
	rejectIf := func(invalid bool, path, msg string) {
		if invalid {
			violations.Add(at+path, msg)
		}
	}

	hasImage := r.Docker != nil || r.UCR != nil
	rejectIf(r.Cmd == "" && !hasImage, "", "Cmd, Docker or UCR image must be specified")
	rejectIf(r.Docker != nil && r.UCR != nil, "", "Either Docker or UCR should be provided, but not both")
	rejectIf(r.UCR != nil && r.UCR.Image.Kind == "appc", "/ucr/image/kind", "Only images of kind docker can be run")

	msg := r.unmatchedSecrets()
	rejectIf(msg != "", "", msg)
	rejectIf(r.GPUs > 0 && r.Docker != nil, "/gpus", "GPUs are not supported with Docker")

	for n, v := range r.Volumes {
		if !v.isValid() {
			got, _ := json.Marshal(v) // cannot fail: v contains only strings
			violations.Add(fmt.Sprintf("%s/volumes(%d)", at, n),
				"expected HostVolume or SecretVolume object but got "+string(got))
		}
	}

	modes := map[string]int{}
	names := map[string]bool{}
	for n, net := range r.Networks {
		path := fmt.Sprintf("/networks(%d)/", n)
		rejectIf(net.Mode == core.NetworkHost && net.Name != "", path+"name", "must be empty for host network")
		rejectIf(net.Mode == core.NetworkHost && len(net.Labels) > 0, path+"labels", "must be empty for host network")
		rejectIf(net.Mode == core.NetworkBridge && net.Name != "", path+"name",
			"must be empty for container/bridge networks")
		rejectIf(net.Mode == core.NetworkContainer && net.Name == "", path+"name",
			"must not be empty for container networks")
		rejectIf(net.Name != "" && names[net.Name], "/networks", "network names must be unique")
		modes[net.Mode]++
		names[net.Name] = true
	}

	rejectIf(len(modes) > 1, "/networks",
		"You may not mix host, container, or container/bridge networking. Only define one kind of network.")
	rejectIf(modes[core.NetworkHost] > 1 || modes[core.NetworkBridge] > 1, "/networks",
		"Only one host or container/bridge network modes are allowed")
	rejectIf(r.Docker != nil && len(r.Networks) > 1, "/networks",
		"Docker does not allow specification of multiple networks")
	rejectIf(!hasImage && len(r.Networks) > modes[core.NetworkHost], "/networks",
		"Only containers may join container or bridge networks")
}

func (r *RunSpec) unmatchedSecrets() (msg string) {
	used := map[string]secret{}
	for _, v := range r.Env {
		used[v.Secret] = secret{}
	}
	for _, v := range r.Volumes {
		used[v.Secret] = secret{}
	}
	if r.UCR != nil && r.UCR.Image.PullConfig != nil {
		used[r.UCR.Image.PullConfig.Secret] = secret{}
	}
	delete(used, "")

	onlyIn := func(a, b map[string]secret) string {
		return strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(name string) bool {
			_, both := b[name]
			return both
		}), ", ")
	}
	if names := onlyIn(used, r.Secrets); names != "" {
		msg = "The following secrets are referenced, but undefined: " + names + ". Please add them to the secrets field."
	}
	if names := onlyIn(r.Secrets, used); names != "" {
		msg += "The following secrets are defined, but not referenced: " + names +
			". Please remove them from the secrets field."
	}
	return msg
}
