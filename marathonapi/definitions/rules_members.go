package definitions

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
)

// ruleMembers rejects an app that expects a member's number and would not get one.
func ruleMembers(_ *Config, a appUnderCheck, v *violations) {
	if a.MentionsMember() && !a.IsResident() && !a.hadMemberVariable {
		v.Add("/", core.MemberVariable+" is set only in an app with a persistent volume, to which the number belongs; "+
			"add a volume or remove the variable")
	}
}

// rulePodMembers rejects a pod that expects a member's number.
func rulePodMembers(_ *Config, p *core.Pod, v *violations) {
	settings := discovery.TaskSettings(p)
	if n := slices.IndexFunc(settings, func(s discovery.Setting) bool { return core.MentionsMember(s.Value) }); n >= 0 {
		v.Add("/"+strings.ReplaceAll(settings[n].Field, ".", "/"), core.MemberVariable+" is set only in apps; "+
			"use an app with a persistent volume or remove the variable")
	}
}
