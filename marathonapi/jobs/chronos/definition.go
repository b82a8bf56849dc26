package chronos

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// definition is the part of a job that is stored as the client sent it.
type definition struct {
	Name              string     `json:"name" need:"value" max:"170"`
	Command           string     `json:"command"`
	Shell             bool       `json:"shell" default:"true"`
	Epsilon           string     `json:"epsilon,omitempty"`
	Async             *bool      `json:"async,omitempty"`
	Executor          string     `json:"executor"`
	ExecutorFlags     string     `json:"executorFlags"`
	TaskInfoData      string     `json:"taskInfoData"`
	Retries           int        `json:"retries" default:"2"`
	Owner             string     `json:"owner" max:"4096"`
	OwnerName         string     `json:"ownerName" max:"4096"`
	Description       string     `json:"description" max:"65536"`
	CPUs              core.Num   `json:"cpus" min:"0"`
	Disk              core.Num   `json:"disk" min:"0"`
	Mem               core.Num   `json:"mem" min:"0"`
	SoftError         bool       `json:"softError"`
	DataProcessing    bool       `json:"dataProcessingJobType"`
	Fetch             []fetch    `json:"fetch"`
	URIs              []string   `json:"uris"`
	Env               []variable `json:"environmentVariables"`
	Arguments         []string   `json:"arguments"`
	HighPriority      bool       `json:"highPriority"`
	RunAsUser         string     `json:"runAsUser"`
	Concurrent        bool       `json:"concurrent"`
	MaxCompletionTime int        `json:"maxCompletionTime" min:"0"`
	Container         *container `json:"container,omitempty"`
	Constraints       [][]string `json:"constraints"`
}

type fetch struct {
	URI        string `json:"uri" need:"value"`
	Executable bool   `json:"executable"`
	Cache      bool   `json:"cache"`
	Extract    bool   `json:"extract" default:"true"`
	OutputFile string `json:"output_file,omitempty"`
}

type variable struct {
	Name  string `json:"name" need:"value" min:"1"`
	Value string `json:"value"`
}

type container struct {
	Type           string           `json:"type" default:"DOCKER"`
	Image          string           `json:"image"`
	Network        string           `json:"network" default:"HOST" enum:"BRIDGE|HOST|USER"`
	NetworkName    string           `json:"networkName,omitempty"`
	NetworkInfos   []networkInfo    `json:"networkInfos" max:"100"`
	Volumes        []volume         `json:"volumes"`
	ForcePullImage bool             `json:"forcePullImage"`
	Parameters     []core.Parameter `json:"parameters"`
}

type networkInfo struct {
	Name         string           `json:"name" need:"value"`
	Protocol     string           `json:"protocol,omitempty" enum:"IPv4|IPv6"`
	Labels       []core.Parameter `json:"labels"`
	PortMappings []struct {
		HostPort      int    `json:"hostPort,string" min:"0" max:"65535"`
		ContainerPort int    `json:"containerPort,string" min:"0" max:"65535"`
		Protocol      string `json:"protocol,omitempty"`
	} `json:"portMappings"`
}

type volume struct {
	HostPath      string `json:"hostPath,omitempty"`
	ContainerPath string `json:"containerPath" need:"value" min:"1"`
	Mode          string `json:"mode,omitempty"`
	External      *struct {
		Name     string           `json:"name" need:"value"`
		Provider string           `json:"provider" need:"value"`
		Options  []core.Parameter `json:"options"`
	} `json:"external,omitempty"`
}

// allArtifacts returns the artifacts from both the fetch field and the deprecated uris field.
func (d *definition) allArtifacts() []fetch {
	list := slices.Clone(d.Fetch)
	for _, uri := range d.URIs {
		list = append(list, fetch{URI: uri, Extract: true})
	}
	return list
}

// toTask fills in the defaults of d and converts it to a core.JobTask. It records invalid fields in violations.
func (d *definition) toTask(cfg *Config, violations *core.Violations) *core.JobTask {
	d.CPUs = cmp.Or(d.CPUs, cfg.CPUs)
	d.Mem = cmp.Or(d.Mem, cfg.Mem)
	d.Disk = cmp.Or(d.Disk, cfg.Disk)
	d.RunAsUser = cmp.Or(d.RunAsUser, cfg.User)

	t := &core.JobTask{
		CPUs:      d.CPUs,
		Mem:       d.Mem,
		Disk:      d.Disk,
		Env:       d.environment(),
		Async:     d.Async != nil && *d.Async,
		Retry:     core.Retry{MaxAttempts: max(d.Retries, 0) + 1},
		TimeoutMs: 1000 * int64(d.MaxCompletionTime),
	}
	if d.RunAsUser != cfg.User {
		t.User = nilIfEmpty(d.RunAsUser)
	}

	for _, f := range d.allArtifacts() {
		t.Fetch = append(t.Fetch, core.Artifact{
			URI:        f.URI,
			Executable: f.Executable,
			Cache:      f.Cache,
			Extract:    f.Extract,
			DestPath:   nilIfEmpty(f.OutputFile),
		})
	}

	t.Constraints = d.toConstraints(violations)

	if d.Container != nil && d.Container.Image == "" {
		d.Container = nil
	}
	if d.Container != nil {
		d.Container.applyTo(t, violations)
	}

	d.setCommand(t)
	hasCommand := t.Cmd != nil || len(t.Args) > 0
	if !hasCommand && t.Container == nil && t.Executor == "" {
		violations.Add("/command", "is required unless the job has a container image or an executor")
	}
	return t
}

// toConstraints converts the constraints of d to Marathon's form. It records invalid constraints in violations.
func (d *definition) toConstraints(violations *core.Violations) (constraints []core.Constraint) {
	for n, c := range d.Constraints {
		if len(c) != 3 || !slices.Contains([]string{"EQUALS", core.Like, core.Unlike}, c[1]) {
			violations.Add("/constraints/"+strconv.Itoa(n),
				"must be [attribute, operator, value] with the operator EQUALS, LIKE or UNLIKE")
			continue
		}

		field, operator, value := c[0], c[1], c[2]
		constraint := core.Constraint{Field: field, Operator: operator, Value: value, HasValue: true}
		if constraint.HasPattern() {
			constraint.Value = matchWholeNumbers(value)
		} else {
			// Express EQUALS as LIKE with a quoted pattern, because the IS operator accepts only a restricted set of
			// strings.
			constraint.Operator = core.Like
			constraint.Value = regexp.QuoteMeta(value)
		}

		// Unlike Marathon, Chronos requires the agent to have the attribute.
		if operator == core.Unlike && field != "hostname" {
			constraints = append(constraints, core.Constraint{Field: field, Operator: core.Like, Value: ".*", HasValue: true})
		}
		constraints = append(constraints, constraint)
	}
	return constraints
}

var wholeNumbersPattern = regexp.MustCompile(`^(\(?(\d|\\d|\[[\d-]+\]|[+*]|\([\d|]+\))+\\?\.0\)?(\||$))+$`)

// matchWholeNumbers extends a pattern for whole numbers, such as 2.0 or [2-4]\.0, to the same numbers without a fraction.
// Chronos formats the scalar attribute 2 as 2.0, whereas the matcher formats it as 2.
func matchWholeNumbers(pattern string) string {
	if !wholeNumbersPattern.MatchString(pattern) {
		return pattern
	}
	return pattern + "|" + strings.NewReplacer(`\.0`, "", ".0", "").Replace(pattern)
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

var remoteCommand = regexp.MustCompile(`^(http|ftp)s?://`)

// setCommand sets the task's command, arguments and executor. If the command starts with a URL, the task fetches that
// file and runs it.
func (d *definition) setCommand(t *core.JobTask) {
	t.DefaultArguments = slices.Concat(d.Arguments)

	args := slices.Concat(d.Arguments)
	if uri, rest, _ := strings.Cut(d.Command, " "); remoteCommand.MatchString(uri) {
		file, _, _ := strings.Cut(uri, "?")
		file = path.Base(file)
		t.Fetch = append(t.Fetch, core.Artifact{URI: uri, Executable: true, DestPath: &file})
		args = slices.Insert(args, 0, strings.TrimSpace("./"+file+" "+rest))
	} else if d.Command != "" {
		args = slices.Insert(args, 0, d.Command)
	}

	if d.Shell && len(args) > 0 {
		t.Cmd = new(strings.Join(args, " "))
	} else {
		t.Args = args
	}

	if d.Executor != "" {
		t.Executor = d.Executor
		t.Data = cmp.Or(d.TaskInfoData, d.ExecutorFlags+"|"+d.Command)
	}
}

// environment returns the environment variables that are the same for all runs of the job.
func (d *definition) environment() map[string]core.EnvValue {
	builtIn := []variable{
		{"CHRONOS_JOB_NAME", d.Name},
		{"CHRONOS_JOB_OWNER", d.Owner},
		{"CHRONOS_RESOURCE_CPU", formatNum(d.CPUs)},
		{"CHRONOS_RESOURCE_MEM", formatNum(d.Mem)},
		{"CHRONOS_RESOURCE_DISK", formatNum(d.Disk)},
	}

	env := map[string]core.EnvValue{}
	for _, v := range slices.Concat(builtIn, d.Env) {
		_, isSet := env[v.Name] // the first variable with a name wins
		// These two variables are set at launch and cannot be overridden.
		if !isSet && v.Name != "HOST" && v.Name != "MESOS_TASK_ID" {
			env[v.Name] = core.EnvValue{Value: v.Value}
		}
	}
	return env
}

func formatNum(n core.Num) string { return string(n.Append(nil)) }

func (c *container) applyTo(t *core.JobTask, violations *core.Violations) {
	t.Container = &core.Container{
		Type:   strings.ToUpper(c.Type),
		Docker: &core.Docker{Image: c.Image, ForcePullImage: c.ForcePullImage, Parameters: c.Parameters},
	}
	if t.Container.Type != "DOCKER" && t.Container.Type != "MESOS" {
		violations.Add("/container/type", "must be DOCKER or MESOS")
	}

	for n, v := range c.Volumes {
		out := core.AppVolume{ContainerPath: v.ContainerPath, HostPath: nilIfEmpty(v.HostPath), Mode: cmp.Or(strings.ToUpper(v.Mode), "RW")}
		if out.Mode != "RO" && out.Mode != "RW" {
			violations.Add(fmt.Sprintf("/container/volumes/%d/mode", n), "must be RO or RW")
		}
		if external := v.External; external != nil {
			driver := core.Parameter{Key: "dvdi/driver", Value: external.Provider}
			options := parametersToMap(append(slices.Clip(external.Options), driver))
			out.HostPath = nil
			out.External = &core.ExternalVolume{
				Name:     external.Name,
				Provider: core.ProviderDVDI,
				Options:  core.ExternalOption{DVDI: options},
			}
		}
		t.Container.Volumes = append(t.Container.Volumes, out)
	}

	infos := c.NetworkInfos
	if len(infos) == 0 && c.NetworkName != "" {
		infos = []networkInfo{{Name: c.NetworkName}}
	}
	for _, n := range infos {
		t.Networks = append(t.Networks,
			core.Network{Name: &n.Name, Mode: core.NetworkContainer, Labels: parametersToMap(n.Labels)})
		for _, p := range n.PortMappings {
			t.Container.PortMappings = append(t.Container.PortMappings, core.PortMapping{
				ContainerPort: p.ContainerPort,
				HostPort:      &p.HostPort,
				Protocol:      cmp.Or(strings.ToLower(p.Protocol), "tcp"),
				NetworkNames:  []string{n.Name},
			})
		}
	}

	isDocker := t.Container.Type == "DOCKER"
	switch {
	case c.Network == "BRIDGE" && isDocker:
		t.Networks = []core.Network{{Mode: core.NetworkBridge}}
	case c.Network == "HOST" && isDocker:
		t.Networks = nil
		t.Container.PortMappings = nil
	case c.Network == "USER" && len(infos) == 0:
		violations.Add("/container/networkInfos", "must name the network when network is USER")
	}
}

func parametersToMap(list []core.Parameter) map[string]string {
	if len(list) == 0 {
		return nil
	}
	m := map[string]string{}
	for _, p := range list {
		m[p.Key] = p.Value
	}
	return m
}
