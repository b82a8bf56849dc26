package core

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"stadion/core/lazyregexp"
)

// InstanceID identifies an instance. It has the form "<safe path>.instance-<uuid>" (see PathID.SafePath). The legacy
// form "<safe path>.marathon-<uuid>" is used for app instances that were created by Marathon 1.7 or older, or by
// Stadion with a compatibility version of 1.7 or older.
type InstanceID string

// TaskID identifies one launch of a container. It has one of these forms:
//
//	<instance ID>.<container or _app>.<incarnation>   since Marathon 1.8, and resident pods since 1.6
//	<instance ID>.<container>                         pods up to 1.7
//	<safe path>.<uuid>                                the first task of an instance with a legacy ID
//	<safe path>.<uuid>.<incarnation>                  its later tasks, and all of its tasks if it is resident
type TaskID string

// AppContainer is the container name in the task IDs of apps.
const AppContainer = "_app"

const (
	legacyMarker = ".marathon-"
	// anonymousContainer is the name that Marathon used for AppContainer before 1.8.
	anonymousContainer = "$anon"
	uuidLength         = 36
)

// NewInstanceID returns the instance ID that consists of a spec ID and a UUID.
func NewInstanceID(spec PathID, uuid string) InstanceID {
	return InstanceID(spec.SafePath() + ".instance-" + uuid)
}

// NewLegacyInstanceID is like NewInstanceID, but returns a legacy ID.
func NewLegacyInstanceID(spec PathID, uuid string) InstanceID {
	return InstanceID(spec.SafePath() + legacyMarker + uuid)
}

// NewInstanceIDFor returns the ID of a new instance in the form that the given Marathon release uses.
func NewInstanceIDFor(spec PathID, pod bool, uuid string, v CompatVersion) InstanceID {
	if !pod && !v.RelaunchesInstances() {
		return NewLegacyInstanceID(spec, uuid)
	}
	return NewInstanceID(spec, uuid)
}

// RelaunchesInstances reports whether an instance without a reservation keeps its ID when its tasks are launched again.
// Before 1.8, Marathon creates a new instance instead, and the task IDs contain no incarnation.
func (v CompatVersion) RelaunchesInstances() bool { return v.AtLeast(Compat1_8) }

// ParseInstanceID reports whether s has the form of an instance ID.
func ParseInstanceID(s string) (InstanceID, bool) {
	path, _ := InstanceID(s).split()
	return InstanceID(s), path != "" && !strings.Contains(path, "\n")
}

// split returns the parts of the ID, or empty strings if it is malformed. It splits at the last dot, because the spec's
// name may itself contain "instance-" or "marathon-".
func (i InstanceID) split() (safePath, uuid string) {
	dot := strings.LastIndexByte(string(i), '.')
	marker, uuid, _ := strings.Cut(string(i[dot+1:]), "-")
	isKnownMarker := marker == "instance" || marker == "marathon"
	if dot <= 0 || uuid == "" || !isKnownMarker {
		return "", ""
	}
	return string(i[:dot]), uuid
}

// Spec returns the ID of the app or pod that the instance belongs to.
func (i InstanceID) Spec() PathID {
	if path, _ := i.split(); path != "" {
		return FromSafePath(path)
	}
	return ""
}

// UUID returns the unique part of the ID.
func (i InstanceID) UUID() string {
	_, uuid := i.split()
	return uuid
}

// IsLegacy reports whether the ID has the form that Marathon used for app instances before 1.8.
func (i InstanceID) IsLegacy() bool {
	lastDot := max(0, strings.LastIndexByte(string(i), '.'))
	return strings.HasPrefix(string(i[lastDot:]), legacyMarker)
}

// ReservationLabel returns the value of the marathon_task_id label for a new reservation of the instance.
func (i InstanceID) ReservationLabel() string {
	if !i.IsLegacy() {
		return string(i)
	}
	path, uuid := i.split()
	return path + "." + uuid
}

// InstanceOfReservation returns the instance ID that is encoded in the value of a marathon_task_id label.
func InstanceOfReservation(label string) (InstanceID, bool) {
	if id, ok := ParseInstanceID(label); ok {
		return id, true
	}
	name, ok := parseLegacyTaskID(label)
	return name.Instance, ok
}

// TaskID returns a task ID in the form of Marathon 1.8 and newer. The first launch has incarnation 1.
func (i InstanceID) TaskID(container string, incarnation int) TaskID {
	return TaskID(string(i) + "." + container + "." + strconv.Itoa(incarnation))
}

// IncarnationAt returns a number that is higher than the incarnation of every task launched before the given time. It
// is for an instance whose latest launches are unknown, because a Mesos agent aborts if it gets the ID of a task that
// has just terminated. The number counts milliseconds, so it grows faster than an instance can be relaunched.
func IncarnationAt(now Timestamp) int { return int(now) }

// NextTaskNumber returns the incarnation number for the task IDs of the instance's next launch. It returns 0 if those
// IDs contain no incarnation.
func (i *Instance) NextTaskNumber(v CompatVersion) int {
	if v.RelaunchesInstances() {
		// Marathon counts the reservation of a pod as its first incarnation.
		if i.Pod && i.Reservation != nil && i.Incarnation == 0 {
			return 2
		}
		return i.Incarnation + 1
	}

	// Older releases number the tasks of such an instance only if it is resident or has been launched before.
	isSingleLaunch := i.Reservation == nil && len(i.Tasks) == 0
	if isSingleLaunch && (i.Pod || i.ID.IsLegacy()) {
		return 0
	}
	return i.Incarnation + 1
}

// NextTaskID returns the task ID for a container in the instance's next launch. An instance with a legacy ID keeps the
// legacy form of task IDs under every compatibility version, as it does in Marathon.
func (i *Instance) NextTaskID(container string, v CompatVersion) TaskID {
	number := i.NextTaskNumber(v)
	legacy := container == AppContainer && i.ID.IsLegacy()
	switch {
	case legacy && number == 0:
		return TaskID(i.ID.ReservationLabel())
	case legacy:
		return TaskID(i.ID.ReservationLabel() + "." + strconv.Itoa(number))
	case number == 0:
		return TaskID(string(i.ID) + "." + container)
	}
	return i.ID.TaskID(container, number)
}

// TaskIDParts holds the parts of a task ID.
type TaskIDParts struct {
	Instance    InstanceID
	Spec        PathID
	Container   string // AppContainer for apps
	Incarnation int    // 0 if the ID has none
}

// Instance returns the ID of the task's instance, or false if the task ID is malformed. Like ParseTaskID it accepts every form, but it
// does not allocate for the current one.
func (t TaskID) Instance() (InstanceID, bool) {
	if parts, isLegacy := parseLegacyTaskID(string(t)); isLegacy {
		return parts.Instance, true
	}
	if id, isCurrent := cutCurrentInstanceID(string(t)); isCurrent {
		return id, true
	}
	if parts, ok := parseTaskIDByPattern(string(t)); ok {
		return parts.Instance, true
	}
	return "", false
}

// cutCurrentInstanceID returns the start of a task ID that contains an instance ID with the marker "instance-".
func cutCurrentInstanceID(s string) (InstanceID, bool) {
	// Parse from the end, because the names of specs and containers may also contain "instance-".
	if unnumbered, ok := strings.CutSuffix(strings.TrimRight(s, "0123456789"), "."); ok {
		s = unnumbered
	}

	s = s[:max(0, strings.LastIndexByte(s, '.'))]
	if dot := strings.LastIndexByte(s, '.'); dot <= 0 || !strings.HasPrefix(s[dot:], ".instance-") {
		return "", false
	}
	return InstanceID(s), true
}

// parseCurrentTaskID parses the form of Marathon 1.8 and newer without a regular expression.
func parseCurrentTaskID(s string) (TaskIDParts, bool) {
	id, _ := cutCurrentInstanceID(s)
	path, uuid := id.split()
	if path == "" || strings.Contains(uuid, "_") { // in older forms, an underscore precedes the container name
		return TaskIDParts{}, false
	}

	container, number, _ := strings.Cut(s[len(id)+1:], ".")
	n, err := strconv.Atoi(number)
	if err != nil || container == "" {
		return TaskIDParts{}, false
	}
	return TaskIDParts{id, FromSafePath(path), container, n}, true
}

// parseLegacyTaskID parses "<safe path>.<uuid>[.<incarnation>]". Very old releases wrote an underscore before the UUID.
func parseLegacyTaskID(s string) (TaskIDParts, bool) {
	incarnation := 0
	if rest, ok := strings.CutSuffix(strings.TrimRight(s, "0123456789"), "."); ok {
		n, err := strconv.Atoi(s[len(rest)+1:])
		if err != nil {
			return TaskIDParts{}, false
		}
		s = rest
		incarnation = n
	}

	separator := len(s) - uuidLength - 1
	if separator <= 0 {
		return TaskIDParts{}, false
	}

	// The first hyphen of the UUID is checked separately, because that is cheaper than a failed validation.
	hasSeparator := s[separator] == '.' || s[separator] == '_'
	if !hasSeparator || s[separator+9] != '-' || uuid.Validate(s[separator+1:]) != nil {
		return TaskIDParts{}, false
	}

	path := s[:separator]
	if len(InstanceID(path).UUID()) == uuidLength { // The ID belongs to a pod whose container name looks like a UUID.
		return TaskIDParts{}, false
	}
	return TaskIDParts{InstanceID(path + legacyMarker + s[separator+1:]), FromSafePath(path), AppContainer, incarnation}, true
}

// Marathon accepts any string without dots and underscores in place of the UUID. These patterns accept the same
// strings.
var (
	numberedTaskIDPattern   = lazyregexp.New(`^((.+)\.(?:instance-|marathon-)[^_\.]+)[\._]([^\.]+)\.(\d+)$`)
	unnumberedTaskIDPattern = lazyregexp.New(`^((.+)\.(?:instance-|marathon-)[^_\.]+)[\._]([^\.]+)$`)
	residentTaskIDPattern   = lazyregexp.New(`^(.+)[\._]([^_\.]+)\.(\d+)$`)
	legacyTaskIDPattern     = lazyregexp.New(`^(.+)[\._]([^_\.]+)$`)
)

// ParseTaskID splits a task ID of any form into its parts.
func ParseTaskID(id TaskID) (TaskIDParts, error) {
	parts, ok := parseLegacyTaskID(string(id))
	if !ok {
		parts, ok = parseCurrentTaskID(string(id))
	}
	if !ok {
		parts, ok = parseTaskIDByPattern(string(id))
	}
	if !ok {
		return TaskIDParts{}, fmt.Errorf("invalid task ID %q", id)
	}

	if parts.Container == anonymousContainer {
		parts.Container = AppContainer
	}
	return parts, nil
}

// parseTaskIDByPattern tries the forms of task IDs from the newest to the oldest.
func parseTaskIDByPattern(s string) (TaskIDParts, bool) {
	if m := numberedTaskIDPattern.FindStringSubmatch(s); m != nil {
		n, err := strconv.Atoi(m[4])
		return TaskIDParts{InstanceID(m[1]), FromSafePath(m[2]), m[3], n}, err == nil
	}
	if m := unnumberedTaskIDPattern.FindStringSubmatch(s); m != nil {
		return TaskIDParts{InstanceID(m[1]), FromSafePath(m[2]), m[3], 0}, true
	}
	if m := residentTaskIDPattern.FindStringSubmatch(s); m != nil {
		n, err := strconv.Atoi(m[3])
		return TaskIDParts{InstanceID(m[1] + legacyMarker + m[2]), FromSafePath(m[1]), AppContainer, n}, err == nil
	}
	if m := legacyTaskIDPattern.FindStringSubmatch(s); m != nil {
		return TaskIDParts{InstanceID(m[1] + legacyMarker + m[2]), FromSafePath(m[1]), AppContainer, 0}, true
	}
	return TaskIDParts{}, false
}
