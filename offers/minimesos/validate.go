package minimesos

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// The validation functions return an error message, or "" if the input is valid. The messages match those of Mesos
// (recordings 06 and 21).

// checkLaunch validates a task in a LAUNCH operation and returns the task's resources. If the task has an executor that
// is not running yet, checkLaunch also returns the executor's resources.
func (x *acceptance) checkLaunch(info *mesos.TaskInfo) (uses, execUses resources, msg string) {
	if msg := x.checkTask(info); msg != "" {
		return nil, nil, msg
	}
	if (info.Command == nil) == (info.Executor == nil) {
		return nil, nil, "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present"
	}
	if info.Executor != nil {
		if msg := x.checkExecutor(info.Executor); msg != "" {
			return nil, nil, msg
		}
		if msg := validateTaskExecutor(info.Executor); msg != "" {
			return nil, nil, msg
		}
	}

	if msg := validateCombined("Task and its executor", info.Executor.GetResources(), info.Resources); msg != "" {
		return nil, nil, msg
	}
	if l := info.Container.GetLinuxInfo(); l != nil && l.ShareCgroups != nil && !*l.ShareCgroups {
		return nil, nil, "Only tasks in a task group may have 'share_cgroups' set to 'false'"
	}

	uses, ok := x.allocatedResources(info.Resources)
	all := uses
	needed := info.Resources
	if info.Executor != nil && x.agent.executors[taskKey{x.fw.id, info.Executor.ExecutorID.Value}] == nil {
		var executorOK bool
		execUses, executorOK = x.allocatedResources(info.Executor.Resources)
		ok = ok && executorOK
		all = uses.plus(execUses)
		needed = slices.Concat(info.Resources, info.Executor.Resources)
	}
	if !ok || !x.remaining.contains(all) {
		return nil, nil, x.insufficientResources(needed, "task and its executor")
	}
	return uses, execUses, ""
}

// checkTask runs the task checks that are common to LAUNCH and LAUNCH_GROUP.
func (x *acceptance) checkTask(info *mesos.TaskInfo) string {
	if msg := validateID(info.TaskID.Value); msg != "" {
		return msg
	}
	if x.fw.tasks[info.TaskID.Value] != nil {
		return "Task has duplicate ID: " + info.TaskID.Value
	}
	if x.fw.unreachable[info.TaskID.Value] != nil {
		return "Task reuses the ID of an unreachable task: " + info.TaskID.Value
	}
	if info.AgentID.Value != x.agent.id {
		return "Task uses invalid agent " + info.AgentID.Value + " while agent " + x.agent.id + " is expected"
	}

	if g := info.KillPolicy.GetGracePeriod(); g != nil && g.Nanoseconds < 0 {
		return "Task's 'kill_policy.grace_period' must be non-negative"
	}
	if d := info.MaxCompletionTime; d != nil && d.Nanoseconds < 0 {
		return "Task's `max_completion_time` must be non-negative"
	}

	if info.Check != nil {
		if msg := validateCheck(info.Check); msg != "" {
			return "Task uses invalid check: " + msg
		}
	}
	if info.HealthCheck != nil {
		if msg := validateHealthCheck(info.HealthCheck); msg != "" {
			return "Task uses invalid health check: " + msg
		}
	}

	if len(info.Resources) == 0 {
		return "Task uses no resources"
	}
	if msg := validateTaskOrExecutorResources("Task", info.Resources); msg != "" {
		return msg
	}

	if info.Command != nil {
		if msg := validateCommand(info.Command); msg != "" {
			return "Task's `CommandInfo` is invalid: " + msg
		}
	}
	if info.Container != nil {
		if msg := validateContainer(info.Container); msg != "" {
			return "Task's `ContainerInfo` is invalid: " + msg
		}
	}
	return validateLimits(info)
}

// validateID checks that an ID is safe to use as a file name.
func validateID(id string) string {
	switch {
	case id == "":
		return "ID must not be empty"
	case len(id) > 255:
		return "ID must not be greater than 255 characters"
	case id == "." || id == "..":
		return "'" + id + "' is disallowed"
	}

	for i := range len(id) {
		c := id[i]
		isControl := c < 0x20 || c == 0x7f
		if isControl || c == '/' || c == '\\' {
			return "'" + id + "' contains invalid characters"
		}
	}
	return ""
}

// checkExecutor validates the ExecutorInfo of a task or task group.
func (x *acceptance) checkExecutor(ex *mesos.ExecutorInfo) string {
	if msg := validateID(ex.ExecutorID.Value); msg != "" {
		return msg
	}

	switch ex.Type {
	case mesos.ExecutorInfo_DEFAULT:
		if ex.Command != nil {
			return "'ExecutorInfo.command' must not be set for 'DEFAULT' executor"
		}
		if ex.Container != nil && ex.Container.GetType() != mesos.ContainerInfo_MESOS {
			return "'ExecutorInfo.container.type' must be 'MESOS' for 'DEFAULT' executor"
		}
		if ex.Container.GetMesos().GetImage() != nil {
			return "'ExecutorInfo.container.mesos.image' must not be set for 'DEFAULT' executor"
		}
	case mesos.ExecutorInfo_CUSTOM:
		if ex.Command == nil {
			return "'ExecutorInfo.command' must be set for 'CUSTOM' executor"
		}
	default:
		if ex.Command == nil {
			return "'ExecutorInfo.command' must be set"
		}
	}

	if ex.Command != nil {
		if msg := validateCommand(ex.Command); msg != "" {
			return "Executor's `CommandInfo` is invalid: " + msg
		}
	}
	if ex.Container != nil {
		if msg := validateContainer(ex.Container); msg != "" {
			return "Executor's `ContainerInfo` is invalid: " + msg
		}
	}

	if ex.FrameworkID == nil {
		return "'ExecutorInfo.framework_id' must be set"
	}
	if ex.FrameworkID.Value != x.fw.id {
		return fmt.Sprintf("ExecutorInfo has an invalid FrameworkID (Actual: %s vs Expected: %s)", ex.FrameworkID.Value,
			x.fw.id)
	}
	if g := ex.GetShutdownGracePeriod(); g != nil && g.Nanoseconds < 0 {
		return "ExecutorInfo's 'shutdown_grace_period' must be non-negative"
	}

	if msg := validateTaskOrExecutorResources("Executor", ex.Resources); msg != "" {
		return msg
	}
	if old := x.agent.executors[taskKey{x.fw.id, ex.ExecutorID.Value}]; old != nil && !old.info.Equal(ex) {
		return "ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID."
	}
	return ""
}

// validateTaskExecutor runs the checks that apply to the executor in a LAUNCH operation but not to the executor in a
// LAUNCH_GROUP operation.
func validateTaskExecutor(ex *mesos.ExecutorInfo) string {
	switch {
	case ex.Type == mesos.ExecutorInfo_DEFAULT:
		return "'ExecutorInfo.type' must be 'CUSTOM'"
	case ex.Command == nil:
		return "'ExecutorInfo.command' must be set"
	case slices.ContainsFunc(ex.Resources, func(r mesos.Resource) bool { return r.Shared != nil }):
		return "Executor resources should not contain any shared resources"
	}
	return validateExecutorCgroups(ex)
}

func validateExecutorCgroups(ex *mesos.ExecutorInfo) string {
	if l := ex.Container.GetLinuxInfo(); l != nil && l.ShareCgroups != nil && *l.ShareCgroups {
		return "The 'share_cgroups' field cannot be set to 'true' on executor containers"
	}
	return ""
}

// validateExecutorMinimum checks that a new executor has the minimum resources that Mesos requires.
func (x *acceptance) validateExecutorMinimum(ex *mesos.ExecutorInfo) string {
	b := x.m.c.kinds.fromProto(ex.Resources)
	belowMinimum := func(name, unit string, actual int64, minimum string) string {
		amount := "None"
		if actual > 0 {
			amount = strconv.FormatFloat(float64(actual)/1000, 'f', -1, 64) + unit
		}
		return fmt.Sprintf("Executor '%s' uses less %s (%s) than the minimum required (%s)", ex.ExecutorID.Value, name,
			amount, minimum)
	}

	if cpus := b.scalar("cpus"); cpus < minCpusMilli {
		return belowMinimum("CPUs", "", cpus, "0.01")
	}
	if mem := b.scalar("mem"); mem < minMemMilli {
		return belowMinimum("memory", "MB", mem, "32MB")
	}
	if b.scalar("disk") == 0 {
		return fmt.Sprintf("Executor '%s' uses no disk", ex.ExecutorID.Value)
	}
	return ""
}

// checkGroup validates the executor and all tasks of a LAUNCH_GROUP operation. It returns the resources of each task.
// If the executor is not running yet, checkGroup also returns the executor's resources.
func (x *acceptance) checkGroup(ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo) (uses []resources, execUses resources,
	msg string) {
	seen := map[string]bool{}
	for i := range tasks {
		t := &tasks[i]
		msg := x.checkTask(t)
		if msg == "" {
			msg = validateGroupTask(t)
		}
		if msg == "" && seen[t.TaskID.Value] {
			msg = "Task has duplicate ID: " + t.TaskID.Value
		}
		seen[t.TaskID.Value] = true
		if msg != "" {
			return nil, nil, "Task '" + t.TaskID.Value + "' is invalid: " + msg
		}
		if t.Executor != nil && !t.Executor.Equal(ex) {
			return nil, nil, "The `ExecutorInfo` of task '" + t.TaskID.Value + "' is different from executor '" +
				ex.ExecutorID.Value + "'"
		}
	}

	if msg := x.checkExecutor(ex); msg != "" {
		return nil, nil, msg
	}
	if msg := validateGroupResources(ex, tasks); msg != "" {
		return nil, nil, msg
	}

	var needed []mesos.Resource
	var all resources
	ok := true
	if x.agent.executors[taskKey{x.fw.id, ex.ExecutorID.Value}] == nil {
		if msg := x.validateExecutorMinimum(ex); msg != "" {
			return nil, nil, msg
		}
		execUses, ok = x.allocatedResources(ex.Resources)
		all = all.plus(execUses)
		needed = ex.Resources
	}
	for i := range tasks {
		b, allocated := x.allocatedResources(tasks[i].Resources)
		ok = ok && allocated
		uses = append(uses, b)
		all = all.plus(b)
		needed = slices.Concat(needed, tasks[i].Resources)
	}

	if !ok || !x.remaining.contains(all) {
		msg := x.insufficientResources(needed, "task group and its executor")
		return nil, nil, strings.Replace(msg, "executor is more than", "executor are more than", 1)
	}
	if msg := validateGroupCgroups(ex, tasks); msg != "" {
		return nil, nil, msg
	}
	return uses, execUses, ""
}

// validateGroupTask rejects task features that the default executor does not support.
func validateGroupTask(t *mesos.TaskInfo) string {
	hasDockerType := t.Container != nil && t.Container.GetType() == mesos.ContainerInfo_DOCKER
	if hasDockerType || t.Container.GetDocker() != nil {
		return "Docker ContainerInfo is not supported on the task"
	}

	h := t.HealthCheck
	hasNetworkCheck := h != nil && (h.Type == mesos.HealthCheck_HTTP || h.Type == mesos.HealthCheck_TCP)
	if hasNetworkCheck && len(t.Container.GetNetworkInfos()) > 0 {
		return "HTTP and TCP health checks are not supported for nested containers not joining parent's network"
	}

	if len(t.Limits) > 0 && sharesCgroups(t.Container) {
		return "Resource limits may only be set for tasks within a task group when the 'share_cgroups' field is set to 'false'."
	}
	return ""
}

// sharesCgroups reports whether a nested container uses the cgroups of its executor.
func sharesCgroups(c *mesos.ContainerInfo) bool {
	l := c.GetLinuxInfo()
	return l == nil || l.ShareCgroups == nil || *l.ShareCgroups
}

// validateGroupCgroups checks that share_cgroups is the same for all tasks of a group.
func validateGroupCgroups(ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo) string {
	if msg := validateExecutorCgroups(ex); msg != "" {
		return msg
	}
	for i := range tasks {
		if sharesCgroups(tasks[i].Container) != sharesCgroups(tasks[0].Container) {
			return "If set, the value of 'share_cgroups' must be the same for all tasks in each task group and under a single executor"
		}
	}
	return ""
}

// validateFramework validates the FrameworkInfo of a SUBSCRIBE call, and checks that every suppressed role is one of
// the framework's roles.
func validateFramework(info *mesos.FrameworkInfo, suppressed []string) string {
	if msg := validateFrameworkInfo(info); msg != "" {
		return msg
	}
	return validateRoleLists(info, suppressed)
}

func validateFrameworkInfo(info *mesos.FrameworkInfo) string {
	multi := hasCapability(info, mesos.FrameworkInfo_Capability_MULTI_ROLE)
	switch {
	case multi && info.Role != nil:
		return "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable"
	case !multi && len(info.Roles) > 0:
		return "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable"
	}

	if dup := duplicates(info.Roles); len(dup) > 0 {
		return "'FrameworkInfo.roles' contains duplicate items: { " + strings.Join(dup, ", ") + " }"
	}
	for _, role := range info.Roles {
		if msg := validateRole(role); msg != "" {
			return "'FrameworkInfo.roles' contains invalid role: " + msg
		}
	}
	if info.Role != nil {
		if msg := validateRole(*info.Role); msg != "" {
			return "'FrameworkInfo.role' is not a valid role: " + msg
		}
	}

	if f := info.GetFailoverTimeout(); f > maxFailoverSeconds {
		return "The framework failover_timeout (" + strconv.FormatFloat(f, 'g', -1, 64) + ") is invalid"
	}
	return ""
}

// maxFailoverSeconds is the longest timeout, in seconds, that fits in a 64-bit count of nanoseconds.
const maxFailoverSeconds = float64(1<<63-1) / 1e9

func validateRoleLists(info *mesos.FrameworkInfo, suppressed []string) string {
	roles := rolesOf(info)
	var unknown []string
	for _, role := range suppressed {
		if !slices.Contains(roles, role) {
			unknown = append(unknown, role)
		}
	}
	if len(unknown) > 0 {
		return "Suppressed roles { " + strings.Join(unknown, ", ") + " } are not contained in the set of roles"
	}
	return ""
}

func duplicates(list []string) []string {
	var dup []string
	seen := map[string]bool{}
	for _, s := range list {
		if seen[s] && !slices.Contains(dup, s) {
			dup = append(dup, s)
		}
		seen[s] = true
	}
	return dup
}

// validateRole checks a role name. A hierarchical role consists of several components that are separated by slashes.
func validateRole(role string) string {
	switch {
	case role == "*":
		return ""
	case role == "":
		return "Role names cannot be the empty string"
	case strings.HasPrefix(role, "/"):
		return "Role '" + role + "' cannot start with a slash"
	case strings.HasSuffix(role, "/"):
		return "Role '" + role + "' cannot end with a slash"
	}

	for _, part := range strings.Split(role, "/") {
		switch {
		case part == "":
			return "Role '" + role + "' cannot contain two adjacent slashes"
		case part == "." || part == "..":
			return "Role '" + role + "' cannot include '" + part + "' as a component"
		case part == "*":
			return "Role '" + role + "' cannot include '*' as a component"
		case strings.HasPrefix(part, "-"):
			return "Role component '" + part + "' is invalid because it starts with a dash"
		case strings.ContainsFunc(part, func(r rune) bool { return unicode.IsSpace(r) || r == '\b' }):
			return "Role component '" + part + "' is invalid because it contains backspace or whitespace"
		}
	}
	return ""
}
