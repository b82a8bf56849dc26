package deployments

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/discovery"
)

const (
	gainsMembersMessage = "An existing app cannot gain members, because its volumes have no numbers. Remove " + core.MemberVariable +
		", or create a new app."
	losesMembersMessage = "An app cannot lose its members, because each volume belongs to a number. Keep " + core.MemberVariable +
		" in cmd, args or env, or create a new app."
	memberCountMessage = "%s can have at most %d members."
	memberVIPMessage   = "%s cannot share the VIP %s with %s, because both have members, whose names would be the same. Rename the VIP."
	memberNameMessage  = "%s cannot have the VIP %s beside %s, because a member and another app would have the same name. Rename the VIP."
	memberKillMessage  = "Member %d of %s cannot be removed, because an app with n instances runs the members 1 to n. " +
		"Scale down to remove the highest member, or kill this one without scaling to restart it."
)

// staysUnnumbered returns the IsUnnumbered of a new version. The mark remains as long as the app mentions the variable, and returns
// with a stored version that has it.
func (p *preparer) staysUnnumbered(s core.RunSpec) bool {
	current, exists := p.current.Spec(s.SpecID())
	if !s.SpecVersionInfo().IsUnnumbered && (!exists || !current.SpecVersionInfo().IsUnnumbered) {
		return false
	}

	app, isApp := s.(*core.App)
	return isApp && app.MentionsMember()
}

// checkMembers validates the apps with members that a change stores. See checkResidentApp for the apps that gain or lose them.
func (p *preparer) checkMembers(v *core.Violations) {
	for _, put := range p.puts {
		s, _ := p.target.Spec(put.SpecID()) // Only this version has IsUnnumbered.
		p.checkMemberVIPs(s, v)
		if !core.HasMembers(s) {
			continue
		}

		if s.InstanceCount() > core.MaxMembers {
			v.Add("/instances", fmt.Sprintf(memberCountMessage, s.SpecID(), core.MaxMembers))
		}

		for _, id := range p.change.KillRequested {
			if id.Spec() == s.SpecID() && 0 < id.Member() && id.Member() <= s.InstanceCount() {
				v.Add("/instances", fmt.Sprintf(memberKillMessage, id.Member(), s.SpecID()))
			}
		}
	}
}

// checkMemberVIPs rejects a new VIP name through which the name of a member would also lead to another app. Only a new name that has
// members, or that looks like a member's, requires a scan of the tree.
func (p *preparer) checkMemberVIPs(s core.RunSpec, v *core.Violations) {
	old, _ := p.current.Spec(s.SpecID())
	added := slices.DeleteFunc(vipNames(s), func(name string) bool {
		member, _ := discovery.CutMember(name)
		return (member == 0 && !core.HasMembers(s)) || slices.Contains(vipNames(old), name)
	})

	// A rollback must not fail.
	if len(added) == 0 || p.change.Kind == core.ChangeRevert {
		return
	}

	for other := range p.target.SpecsBelow(core.Root) {
		if other.SpecID() == s.SpecID() {
			continue
		}

		for _, name := range added {
			message := describeVIPConflict(s, name, other)
			if message == "" {
				continue
			}

			rival := string(other.SpecID())
			if p.change.MayView != nil && !p.change.MayView(other.SpecID()) {
				rival = hiddenApp
			}
			v.Add("/", fmt.Sprintf(message, s.SpecID(), name, rival))
			return
		}
	}
}

// describeVIPConflict returns the format of the message that rejects a VIP name of s beside another spec, or "" if there is no conflict.
func describeVIPConflict(s core.RunSpec, name string, other core.RunSpec) string {
	isMemberOf := func(name, vip string) bool {
		member, rest := discovery.CutMember(name)
		return member != 0 && member <= core.MaxMembers && rest == vip
	}

	for _, otherName := range vipNames(other) {
		switch {
		case name == otherName && core.HasMembers(s) && core.HasMembers(other):
			return memberVIPMessage
		case isMemberOf(name, otherName) && core.HasMembers(other), isMemberOf(otherName, name) && core.HasMembers(s):
			return memberNameMessage
		}
	}
	return ""
}

// vipNames returns the names of a spec's VIPs. The spec may be nil.
func vipNames(s core.RunSpec) (names []string) {
	for _, vip := range discovery.VIPsOf(s) {
		if vip.Name != "" {
			names = append(names, vip.Name)
		}
	}
	return names
}
