package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/offers/mesos"
)

// Info is the part of Marathon's /v2/info that a takeover depends on.
type Info struct {
	Raw           json.RawMessage // the whole response
	Version       string          // such as 1.6.590
	FrameworkID   string
	FrameworkName string
	Role          string // --mesos_role; empty if it was not set
	User          string // default user of tasks; empty if Marathon does not report it
	// Principal is the first value found in the options, on the Mesos master or in /v2/info. It is empty if none of
	// them names a principal.
	Principal string
	// MesosURL is the address of the leading Mesos master. It has no scheme unless that is https, because Marathon
	// reports http even for a master with TLS.
	MesosURL string

	defaultNetwork, bridgeName string
	firstServicePort           int
}

// IsDCOS reports whether this is the Marathon that is a part of DC/OS. The start scripts of DC/OS 1.10 to 2.2 set all three values.
// An operator may have changed the principal or the role, and another installation may use the same link to Mesos.
func (i Info) IsDCOS() bool {
	return i.Principal == "dcos_marathon" || (i.MesosURL == "/mesos" && i.Role == "slave_public")
}

// defaultFirstServicePort is the default of --local_port_min.
const defaultFirstServicePort = 10000

// parseInfo reads a response of /v2/info.
func parseInfo(data []byte) (Info, error) {
	var info struct {
		Version     string `json:"version"`
		FrameworkID string `json:"frameworkId"`
		Config      struct {
			Name      string `json:"framework_name"`
			Role      string `json:"mesos_role"`
			User      string `json:"mesos_user"`
			Principal string `json:"mesos_authentication_principal"`
			MesosURL  string `json:"mesos_leader_ui_url"`
			Network   string `json:"default_network_name"`
			Bridge    string `json:"mesos_bridge_name"`
			PortMin   int    `json:"local_port_min"`
		} `json:"marathon_config"`
	}
	if err := decode("/v2/info", data, &info); err != nil {
		return Info{}, err
	}

	if hasControlCharacter(gjson.ParseBytes(data)) { // Setup and the rehearsal print the values, and a terminal would execute them.
		return Info{}, errors.New("/v2/info: a value has a control character; check that the URL points to Marathon")
	}

	c := info.Config
	return Info{
		Raw:              data,
		Version:          info.Version,
		FrameworkID:      info.FrameworkID,
		FrameworkName:    c.Name,
		Role:             c.Role,
		User:             c.User,
		Principal:        c.Principal,
		MesosURL:         strings.TrimPrefix(c.MesosURL, "http://"),
		defaultNetwork:   c.Network,
		bridgeName:       c.Bridge,
		firstServicePort: cmp.Or(c.PortMin, defaultFirstServicePort),
	}, nil
}

// hasControlCharacter reports whether any string in a JSON value has a control character other than white space.
func hasControlCharacter(value gjson.Result) bool {
	if value.Type != gjson.JSON {
		return strings.ContainsFunc(value.Str, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
	}

	for _, member := range value.ForEach {
		if hasControlCharacter(member) {
			return true
		}
	}
	return false
}

// Kind is the kind of object that an Item describes.
type Kind string

// The kinds of items.
const (
	KindGroup      Kind = "group"
	KindApp        Kind = "app"
	KindPod        Kind = "pod"
	KindTask       Kind = "task"
	KindVolume     Kind = "volume"
	KindDeployment Kind = "deployment"
)

// Outcome is the effect of a takeover on an item. Its value is shown to the operator.
type Outcome string

// The outcomes of a takeover.
const (
	// Kept means that a definition is imported, a task keeps running, a volume stays with its instance, or a
	// deployment continues.
	Kept Outcome = "kept"
	// Dropped means that a definition or a deployment cannot be imported.
	Dropped Outcome = "dropped"
	// Killed means that Stadion will kill a task that is running now.
	Killed Outcome = "killed"
	// Unmanaged means that a task keeps running but has no instance in Stadion, which reports it as an unknown task.
	Unmanaged Outcome = "unmanaged"
	// Orphaned means that a volume has no instance, and is kept as an orphaned volume.
	Orphaned Outcome = "orphaned"
)

// Item is one group, app, pod, running task, persistent volume or running deployment of the Marathon cluster that is
// being taken over.
type Item struct {
	Kind    Kind        `json:"kind"`
	ID      string      `json:"id"`             // path, task ID, persistence ID or deployment ID
	Spec    core.PathID `json:"spec,omitempty"` // the app or pod of a task or volume
	Host    string      `json:"host,omitempty"` // the agent of a task or volume
	Outcome Outcome     `json:"outcome"`
	Reason  string      `json:"reason,omitempty"` // always set unless the outcome is Kept
}

// String describes the item in one line, such as "app /web: dropped: mem is not a number".
func (i Item) String() string {
	s := fmt.Sprintf("%s %s: %s", i.Kind, i.ID, i.Outcome)
	if i.Reason != "" {
		s += ": " + i.Reason
	}
	return s
}

// Report describes the effects of starting a server with the state from Build.
type Report struct {
	Info          Info
	CompatVersion core.CompatVersion // compatibility version of the new state
	// Items lists every group except the root, and every app, pod, running task, persistent volume and running deployment.
	Items []Item
	// MesosErr is the reason why the Mesos master could not be read, or nil.
	MesosErr error
	Warnings []string
	// Extensions lists the plugins and the unknown fields. Callers must stop unless the operator accepts them.
	Extensions Findings
	// Unsupported lists the features of Marathon that are in use and that Stadion lacks.
	Unsupported Findings
	// Forgotten describes each unreachable task that Mesos knows and Marathon does not.
	Forgotten []string
}

// CountKept returns the number of items of a kind that are kept.
func (r *Report) CountKept(kind Kind) (n int) {
	for _, item := range r.Items {
		if item.Kind == kind && item.Outcome == Kept {
			n++
		}
	}
	return n
}

// Err returns nil if the takeover loses nothing. Otherwise the error has one line for each item that is not kept, and
// one if the master rejected the credentials. Callers must stop on this error unless the operator has given --force.
func (r *Report) Err() error {
	var problems []error
	if errors.Is(r.MesosErr, mesos.ErrUnauthorized) {
		problems = append(problems, fmt.Errorf("the attributes of the agents cannot be read: %w", r.MesosErr))
	}
	for _, item := range r.Items {
		if item.Outcome != Kept {
			problems = append(problems, errors.New(item.String()))
		}
	}
	return errors.Join(problems...)
}
