package discovery

import (
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

const (
	// ParametersField is the field of the Docker parameters. The field of a Setting appends a dot and the key.
	ParametersField = "container.docker.parameters"

	// labelVariablePrefix is the prefix of the environment variables in which a task receives its labels.
	labelVariablePrefix = "MARATHON_APP_LABEL_"
)

// Setting is a string in a definition together with the field that holds it.
type Setting struct {
	Field    string // such as "env.DB_HOST"
	Value    string
	Variable string // name of the environment variable that holds the value, or ""
}

// TaskSettings returns the strings that the processes, the checks and the fetcher of a task receive, in a fixed order.
// The contents of configuration files and secrets are not included.
func TaskSettings(spec core.RunSpec) []Setting {
	var list settingList
	switch spec := spec.(type) {
	case *core.App:
		list.addApp(spec)
	case *core.Pod:
		list.addPod(spec)
	}

	list.addReferencedLabels(spec.SpecLabels())
	return list
}

type settingList []Setting

func (l *settingList) add(field, value, variable string) {
	*l = append(*l, Setting{field, value, variable})
}

func (l *settingList) addApp(app *core.App) {
	l.addCommand("cmd", core.ShellOrArgv{Shell: app.Cmd})
	l.addCommand("args", core.ShellOrArgv{Argv: app.Args})
	l.addVariables("env.", app.Env)
	l.addArtifacts("fetch", app.Fetch)

	for _, check := range app.HealthChecks {
		if check.Command != nil {
			l.add("healthChecks", check.Command.Value, "")
		}
	}
	if app.Check != nil && app.Check.Exec != nil {
		l.addCommand("check", app.Check.Exec.Command)
	}

	if app.Container != nil && app.Container.Docker != nil {
		for _, p := range app.Container.Docker.Parameters {
			l.addParameter(NormalizeParameter(p))
		}
	}
}

func (l *settingList) addParameter(p core.Parameter) {
	field := ParametersField + "." + p.Key
	switch p.Key {
	case "label", "log-opt":
		// The container does not see these values.
	case "env":
		name, value, _ := strings.Cut(p.Value, "=")
		l.add(field, value, name)
	default:
		l.add(field, p.Value, "")
	}
}

func (l *settingList) addPod(pod *core.Pod) {
	l.addVariables("environment.", pod.Environment)

	for n := range pod.Containers {
		c := &pod.Containers[n]
		prefix := "containers." + c.Name + "."
		if c.Exec != nil {
			l.addCommand(prefix+"exec", c.Exec.Command)
		}
		if c.HealthCheck != nil && c.HealthCheck.Exec != nil {
			l.addCommand(prefix+"healthCheck", c.HealthCheck.Exec.Command)
		}

		l.addVariables(prefix+"environment.", c.Environment)
		l.addArtifacts(prefix+"artifacts", c.Artifacts)
	}
}

func (l *settingList) addCommand(field string, command core.ShellOrArgv) {
	if command.Shell != nil {
		l.add(field, *command.Shell, "")
	} else if len(command.Argv) > 0 {
		l.add(field, strings.Join(command.Argv, " "), "")
	}
}

func (l *settingList) addVariables(prefix string, variables map[string]core.EnvValue) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		l.add(prefix+name, variables[name].Value, name)
	}
}

func (l *settingList) addArtifacts(field string, artifacts []core.Artifact) {
	for _, artifact := range artifacts {
		l.add(field, artifact.URI, "")
	}
}

var nonAlphanumeric = lazyregexp.New(`[^A-Z0-9]+`)

// addReferencedLabels adds a label's value if a setting refers to the label's environment variable. The remaining labels
// are meant for programs other than the task.
func (l *settingList) addReferencedLabels(labels map[string]string) {
	if !l.hasSubstring(labelVariablePrefix) {
		return
	}

	for _, key := range slices.Sorted(maps.Keys(labels)) {
		name := labelVariablePrefix + nonAlphanumeric.ReplaceAllString(strings.ToUpper(key), "_")
		if l.hasSubstring(name) {
			l.add("labels."+key, labels[key], name)
		}
	}
}

func (l *settingList) hasSubstring(part string) bool {
	return slices.ContainsFunc(*l, func(s Setting) bool { return strings.Contains(s.Value, part) })
}
