package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// findMember returns the instance that a name such as /shop/etcd/2 refers to, or nil if the name is not below an app with members.
// No app or group can have such an ID. If isExact is set, the name must contain the app's full ID.
func (c *invocation) findMember(name string, isExact bool) (*types.InstanceStatus, error) {
	slash := strings.LastIndexByte(name, '/')
	member, err := strconv.Atoi(name[slash+1:])
	if slash <= 0 || err != nil {
		return nil, nil
	}

	// The caller's own lookup of the whole name reports any error.
	app, _ := c.resolveExisting(name[:slash])
	if app == nil || !app.Resident {
		return nil, nil
	}
	if isExact && string(app.ID) != "/"+strings.Trim(name[:slash], "/") {
		return nil, exitErrorf(exitUsage, "This command requires the full ID, such as %s/%d.", app.ID, member)
	}

	list, err := c.backend.listInstances(app.ID, "", 0)
	if err != nil {
		return nil, err
	}

	rows := slices.DeleteFunc(list.Rows, func(i types.InstanceStatus) bool { return i.Member == 0 })
	if len(rows) == 0 {
		return nil, nil
	}

	rows = slices.DeleteFunc(rows, func(i types.InstanceStatus) bool { return i.Member != member })
	listTasks := c.commandf("task list %s", app.ID)
	if len(rows) > 1 && !slices.ContainsFunc(rows, func(i types.InstanceStatus) bool { return !isStopped(i) }) {
		return nil, exitErrorf(exitUsage, "Member %d of %s has several stopped instances.", member, app.ID).
			withHint("Choose one by its ID: %s", listTasks)
	}
	if len(rows) > 1 {
		rows = slices.DeleteFunc(rows, isStopped)
	}
	if len(rows) == 0 {
		return nil, exitErrorf(exitUsage, "%s has no member %d.", app.ID, member).withHint("List its members: %s", listTasks)
	}
	return &rows[0], nil
}

// expandMember returns the instance ID for the name of a member, and any other name unchanged.
func (c *invocation) expandMember(name string, isExact bool) (string, error) {
	i, err := c.findMember(name, isExact)
	if i == nil {
		return name, err
	}
	return string(i.ID), nil
}

// whyMemberOrOther runs "stadion why". For a member, it prints the member's state and explains its app.
func (c *invocation) whyMemberOrOther(args []string) error {
	member, err := c.findMember(optionalArg(args, 0), false)
	if err != nil {
		return err
	}
	if member == nil {
		return c.why(args)
	}

	if c.output == "" {
		c.out.PrintTable(c.instanceTable([]types.InstanceStatus{*member}, shortName))
	}
	return c.whyNamed(string(member.Spec))
}

// describeSharedAgents returns a warning for each watched app in which two members have the same agent.
func (w *changeWatcher) describeSharedAgents() (warnings []string) {
	for _, id := range w.ids() {
		if d := w.specs[id].StatusDetail; d == nil || !core.MentionsMember(string(d.Definition)) {
			continue
		}

		list, err := w.backend.listInstances(id, "", 0)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("warning: Cannot check whether members of %s share an agent: %v", id, err))
		} else if sentence := describeSharedAgent(list.Rows); sentence != "" {
			warnings = append(warnings, "warning: "+sentence)
		}
	}
	return warnings
}

// describeSharedAgent returns a sentence if two of an app's members have the same agent, and "" otherwise.
func describeSharedAgent(instances []types.InstanceStatus) string {
	members := map[string]int{} // by host
	for _, i := range instances {
		if i.Member == 0 || i.Host == "" || isStopped(i) {
			continue
		}

		if other, isShared := members[i.Host]; isShared {
			return fmt.Sprintf("Members %d and %d of %s share the agent %s, so its loss would stop both.",
				min(other, i.Member), max(other, i.Member), i.Spec, i.Host)
		}
		members[i.Host] = i.Member
	}
	return ""
}

func isStopped(i types.InstanceStatus) bool {
	return i.Status == core.StatusEnded || i.Status == core.StatusStopping
}
