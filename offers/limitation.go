package offers

// Limitation describes a setting of a definition that an engine rejects, drops or changes.
type Limitation struct {
	Kind   LimitationKind
	Field  string // such as "container.docker.image"; empty if no field of the definition is responsible
	Reason string // a clause without a final period
	Remedy string // an imperative clause in lower case; may be empty
}

// LimitationKind marks the limitations that a reader may want to treat differently. It is zero for all others.
type LimitationKind int8

// The kinds of limitations.
const (
	IgnoredByDockerToo  LimitationKind = iota + 1 // the setting has no effect on Mesos either
	UnusedRegistryLogin                           // the engine pulls the image with its own credentials
)

// String returns the form "FIELD: REASON; REMEDY", without the empty parts.
func (l Limitation) String() string {
	text := l.Reason
	if l.Field != "" {
		text = l.Field + ": " + text
	}
	if l.Remedy != "" {
		text += "; " + l.Remedy
	}
	return text
}

// Limitations lists the limitations of one definition.
type Limitations []Limitation

// Strings returns a message for each limitation.
func (list Limitations) Strings() (messages []string) {
	for _, l := range list {
		messages = append(messages, l.String())
	}
	return messages
}
