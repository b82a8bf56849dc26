package core

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// App is the normalized definition of an app. The API returns its JSON encoding and the store saves the same bytes. The
// fields are in the order in which the API writes them. CPUs are in shares, and memory and disk are in MiB.
type App struct {
	ID                    PathID              `json:"id"`
	AcceptedResourceRoles []string            `json:"acceptedResourceRoles,omitempty" set:"true"`
	Args                  []string            `json:"args,omitempty"`
	BackoffFactor         Num                 `json:"backoffFactor" default:"1.15" validate:"min=1"`
	BackoffSeconds        int                 `json:"backoffSeconds" default:"1" validate:"min=0"`
	Cmd                   *string             `json:"cmd,omitempty" validate:"omitnil,min=1"`
	Constraints           []Constraint        `json:"constraints,omitempty"`
	Container             *Container          `json:"container,omitempty"`
	CPUs                  Num                 `json:"cpus" default:"1" validate:"min=0"`
	Dependencies          []PathID            `json:"dependencies,omitempty"`
	Disk                  Num                 `json:"disk" validate:"min=0"`
	Env                   map[string]EnvValue `json:"env,omitempty"`
	Executor              string              `json:"executor" validate:"executor"`
	ExecutorResources     *ExecutorResources  `json:"executorResources,omitempty"`
	Fetch                 []Artifact          `json:"fetch,omitempty" validate:"dive"`
	HealthChecks          []HealthCheck       `json:"healthChecks,omitempty" validate:"dive"`
	Check                 *Check              `json:"check,omitempty"`
	Instances             int                 `json:"instances" default:"1" validate:"min=0"`
	Labels                map[string]string   `json:"labels"`
	MaxLaunchDelaySeconds int                 `json:"maxLaunchDelaySeconds" default:"300" validate:"min=0"`
	Mem                   Num                 `json:"mem" default:"128" validate:"min=0"`
	GPUs                  int                 `json:"gpus" validate:"min=0"`
	Networks              []Network           `json:"networks" validate:"dive"`
	// PortDefinitions is omitted from the JSON if it is nil, and is written as [] if it is empty.
	PortDefinitions            []PortDefinition    `json:"portDefinitions,omitzero" validate:"dive"`
	ReadinessChecks            []ReadinessCheck    `json:"readinessChecks,omitempty" validate:"dive"`
	Residency                  *Residency          `json:"residency,omitempty"`
	ResourceLimits             *ResourceLimits     `json:"resourceLimits,omitempty"`
	RequirePorts               bool                `json:"requirePorts"`
	Secrets                    map[string]Secret   `json:"secrets,omitempty"`
	TaskKillGracePeriodSeconds *int                `json:"taskKillGracePeriodSeconds,omitempty" validate:"omitnil,min=0"`
	UpgradeStrategy            UpgradeStrategy     `json:"upgradeStrategy"`
	User                       *string             `json:"user,omitempty"`
	Version                    Timestamp           `json:"version"`
	VersionInfo                *VersionInfo        `json:"versionInfo,omitempty"`
	KillSelection              KillSelection       `json:"killSelection" default:"YOUNGEST_FIRST" enum:"YOUNGEST_FIRST|OLDEST_FIRST"`
	UnreachableStrategy        UnreachableStrategy `json:"unreachableStrategy"`
	TTY                        *bool               `json:"tty,omitempty"`
	Role                       string              `json:"role"`
}

// Constraint is a placement constraint. Its JSON form is [field, operator] or [field, operator, value].
type Constraint struct {
	Field    string
	Operator string // see offers.Operators
	Value    string
	HasValue bool
}

// The constraint operators whose value is a regular expression.
const (
	Like   = "LIKE"
	Unlike = "UNLIKE"
)

// HasPattern reports whether the value is a regular expression. PatternBudget limits the cost of such expressions.
func (c Constraint) HasPattern() bool { return c.Operator == Like || c.Operator == Unlike }

// Describe formats the constraint for display, for example "rack GROUP_BY 3".
func (c Constraint) Describe() string {
	return strings.TrimSpace(c.Field + " " + c.Operator + " " + c.DisplayValue())
}

// DisplayValue returns the value for a message. A value with control characters is quoted, so that it cannot start a line.
func (c Constraint) DisplayValue() string {
	if strings.ContainsFunc(c.Value, unicode.IsControl) {
		return strconv.Quote(c.Value)
	}
	return c.Value
}

// MarshalJSON encodes the constraint as a list of two or three strings.
func (c Constraint) MarshalJSON() ([]byte, error) {
	if c.HasValue {
		return EncodeJSON([]string{c.Field, c.Operator, c.Value})
	}
	return EncodeJSON([]string{c.Field, c.Operator})
}

// UnmarshalJSON decodes a list of two or three strings.
func (c *Constraint) UnmarshalJSON(b []byte) error {
	var fields []string
	if err := json.Unmarshal(b, &fields); err != nil {
		return fmt.Errorf("constraint: %w", err)
	}
	if len(fields) < 2 || len(fields) > 3 {
		return fmt.Errorf("constraint has %d fields, expected 2 or 3", len(fields))
	}

	*c = Constraint{Field: fields[0], Operator: fields[1]}
	if len(fields) == 3 {
		c.Value = fields[2]
		c.HasValue = true
	}
	return nil
}

// EnvValue is the value of an environment variable: either a literal or a reference to one of the spec's secrets.
type EnvValue struct {
	Value  string
	Secret string // name of the secret; if it is set, Value is unused
}

// MarshalJSON writes a string or {"secret": name}.
func (v EnvValue) MarshalJSON() ([]byte, error) {
	if v.Secret != "" {
		return EncodeJSON(map[string]string{"secret": v.Secret})
	}
	return EncodeJSON(v.Value)
}

// UnmarshalJSON reads a string or {"secret": name}.
func (v *EnvValue) UnmarshalJSON(b []byte) error {
	if bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) {
		var o struct {
			Secret string `json:"secret"`
		}
		if err := json.Unmarshal(b, &o); err != nil {
			return err
		}
		*v = EnvValue{Secret: o.Secret}
		return nil
	}

	*v = EnvValue{}
	return json.Unmarshal(b, &v.Value)
}

// EncodeJSON encodes an API value as Marathon does, without escaping the characters <, > and &. Encoding an App, Pod or
// Group with json.Marshal also produces valid JSON, but escapes those characters.
func EncodeJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

// Secret identifies the source of a secret's value.
type Secret struct {
	Source string `json:"source"`
}

// ExecutorResources are the resources that a custom executor or a pod's executor requests for itself.
type ExecutorResources struct {
	CPUs Num `json:"cpus" default:"0.1" validate:"min=0"`
	Mem  Num `json:"mem" default:"32" validate:"min=32"`
	Disk Num `json:"disk" default:"10" validate:"min=10"`
}

// Limit is a resource limit: a number or "unlimited".
type Limit struct {
	Value     Num
	Unlimited bool
}

// MarshalJSON encodes the limit as a number or as "unlimited".
func (l Limit) MarshalJSON() ([]byte, error) {
	if l.Unlimited {
		return []byte(`"unlimited"`), nil
	}
	return l.Value.MarshalJSON()
}

// UnmarshalJSON decodes a number or "unlimited".
func (l *Limit) UnmarshalJSON(b []byte) error {
	if string(b) == `"unlimited"` {
		*l = Limit{Unlimited: true}
		return nil
	}
	*l = Limit{}
	return json.Unmarshal(b, &l.Value)
}

// ResourceLimits cap the resources that a task may use. A limit can be higher than the amount that the task requests.
type ResourceLimits struct {
	CPUs *Limit `json:"cpus,omitempty"`
	Mem  *Limit `json:"mem,omitempty"`
}

// Artifact is a file that the Mesos fetcher downloads into the sandbox.
type Artifact struct {
	URI        string  `json:"uri" need:"value"`
	Extract    bool    `json:"extract" default:"true"`
	Executable bool    `json:"executable"`
	Cache      bool    `json:"cache"`
	DestPath   *string `json:"destPath,omitempty" validate:"omitnil,min=1,max=1024"`
}

// Residency is a constant object that the API includes in apps with persistent volumes.
type Residency struct {
	RelaunchEscalationTimeoutSeconds int    `json:"relaunchEscalationTimeoutSeconds"`
	TaskLostBehavior                 string `json:"taskLostBehavior"`
}

// UnreachableStrategy sets two timeouts for an unreachable instance. The instance is replaced after
// InactiveAfterSeconds and is expunged after ExpungeAfterSeconds.
type UnreachableStrategy struct {
	Disabled bool
	// The maximum of both fields is the largest number of seconds that fits in a time.Duration.
	InactiveAfterSeconds int `validate:"min=0,max=9223372036"`
	ExpungeAfterSeconds  int `validate:"min=0,max=9223372036"`
}

type unreachableJSON struct {
	InactiveAfterSeconds int `json:"inactiveAfterSeconds"`
	ExpungeAfterSeconds  int `json:"expungeAfterSeconds"`
}

// MarshalJSON encodes the strategy as the string "disabled" or as an object with the two timeouts.
func (u UnreachableStrategy) MarshalJSON() ([]byte, error) {
	if u.Disabled {
		return []byte(`"disabled"`), nil
	}
	return json.Marshal(unreachableJSON{u.InactiveAfterSeconds, u.ExpungeAfterSeconds})
}

// UnmarshalJSON decodes the string "disabled" or an object with the two timeouts.
func (u *UnreachableStrategy) UnmarshalJSON(b []byte) error {
	if string(b) == `"disabled"` {
		*u = UnreachableStrategy{Disabled: true}
		return nil
	}

	var o unreachableJSON
	if err := json.Unmarshal(b, &o); err != nil {
		return fmt.Errorf("unreachable strategy: %w", err)
	}
	*u = UnreachableStrategy{InactiveAfterSeconds: o.InactiveAfterSeconds, ExpungeAfterSeconds: o.ExpungeAfterSeconds}
	return nil
}

// SpecID returns the app's ID. This method and the following ones implement RunSpec.
func (a *App) SpecID() PathID { return a.ID }

// IsPod returns false.
func (a *App) IsPod() bool { return false }

// SpecVersion returns the app's version.
func (a *App) SpecVersion() Timestamp { return a.Version }

// SpecVersionInfo returns the app's VersionInfo. If the app has none, both timestamps are the app's version.
func (a *App) SpecVersionInfo() VersionInfo {
	if a.VersionInfo == nil {
		return VersionInfo{LastScalingAt: a.Version, LastConfigChangeAt: a.Version}
	}
	return *a.VersionInfo
}

// WithVersion returns a copy of the app with the given version and VersionInfo.
func (a *App) WithVersion(v Timestamp, info VersionInfo) RunSpec {
	c := *a
	c.Version = v
	c.VersionInfo = &info
	return &c
}

// InstanceCount returns the desired number of instances.
func (a *App) InstanceCount() int { return a.Instances }

// WithInstances returns a copy of the app with the given instance count.
func (a *App) WithInstances(n int) RunSpec {
	c := *a
	c.Instances = n
	return &c
}

// SpecRole returns the Mesos role.
func (a *App) SpecRole() string { return a.Role }

// SpecLabels returns the labels. The caller must not modify the map.
func (a *App) SpecLabels() map[string]string { return a.Labels }

// DependsOn returns the IDs of the apps and groups that the app depends on.
func (a *App) DependsOn() []PathID { return a.Dependencies }

// UpgradePolicy returns the upgrade strategy.
func (a *App) UpgradePolicy() UpgradeStrategy { return a.UpgradeStrategy }

// BackoffPolicy returns the policy that delays launches after failures.
func (a *App) BackoffPolicy() Backoff {
	return Backoff{float64(a.BackoffSeconds), float64(a.BackoffFactor), float64(a.MaxLaunchDelaySeconds)}
}

// KillPolicy returns the kill selection.
func (a *App) KillPolicy() KillSelection { return a.KillSelection }

// UnreachablePolicy returns the unreachable strategy.
func (a *App) UnreachablePolicy() UnreachableStrategy { return a.UnreachableStrategy }

// PlacementConstraints returns the placement constraints.
func (a *App) PlacementConstraints() []Constraint { return a.Constraints }

// IsResident reports whether the app has a persistent volume.
func (a *App) IsResident() bool {
	if a.Container == nil {
		return false
	}
	for _, v := range a.Container.Volumes {
		if v.Persistent != nil {
			return true
		}
	}
	return false
}

// HasHealthChecks reports whether the app has a health check, regardless of whether the server or the executor runs it.
func (a *App) HasHealthChecks() bool { return len(a.HealthChecks) > 0 }

// HasReadinessChecks reports whether the app has a readiness check.
func (a *App) HasReadinessChecks() bool { return len(a.ReadinessChecks) > 0 }

// SameConfig reports whether other is an app with the same configuration, so that changing to it requires no restart.
// It ignores the instance count, the version timestamps and executorResources (D-05).
func (a *App) SameConfig(other RunSpec) bool {
	b, ok := other.(*App)
	if !ok {
		return false
	}

	x, y := *a, *b
	x.Instances, y.Instances = 0, 0
	x.ExecutorResources, y.ExecutorResources = nil, nil
	return sameApp(x, y)
}

// SameDefinition reports whether other is an app that differs at most in its version timestamps.
func (a *App) SameDefinition(other RunSpec) bool {
	b, ok := other.(*App)
	return ok && sameApp(*a, *b)
}

func sameApp(x, y App) bool { return reflect.DeepEqual(canonicalApp(x), canonicalApp(y)) }

// canonicalApp returns the form in which apps are compared. It clears the timestamps, sorts the lists whose order is
// irrelevant, and replaces empty collections with nil.
func canonicalApp(a App) App {
	a.Version = 0
	a.VersionInfo = nil

	a.Args = nilIfEmpty(a.Args)
	a.Fetch = nilIfEmpty(a.Fetch)
	a.PortDefinitions = nilIfEmpty(a.PortDefinitions)
	a.ReadinessChecks = nilIfEmpty(a.ReadinessChecks)
	a.Env = nilIfEmptyMap(a.Env)
	a.Labels = nilIfEmptyMap(a.Labels)
	a.Secrets = nilIfEmptyMap(a.Secrets)

	a.Constraints = sortedConstraints(a.Constraints)
	a.Dependencies = sortedSet(a.Dependencies)
	a.HealthChecks = sortedChecks(a.HealthChecks)
	a.AcceptedResourceRoles = sortedSet(a.AcceptedResourceRoles)

	a.ReadinessChecks = slices.Clone(a.ReadinessChecks)
	for i, r := range a.ReadinessChecks {
		a.ReadinessChecks[i].HTTPStatusCodesForReady = sortedSet(r.HTTPStatusCodesForReady)
	}

	if a.IsResident() {
		c := *a.Container
		c.Volumes = slices.Clone(c.Volumes)
		for i, v := range c.Volumes {
			c.Volumes[i].Persistent = canonicalPersistent(v.Persistent)
		}
		a.Container = &c
	}
	return a
}
