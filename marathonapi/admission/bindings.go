package admission

import (
	"fmt"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
)

// authorizeBinding checks that the user may view the target of a new or changed binding. The permission is required
// because the bound tasks receive the target's addresses. The argument old is the stored definition, or nil if the spec
// is new.
func authorizeBinding(r access.Request, old, spec core.RunSpec) error {
	target, isBound := core.TargetOf(spec)
	if !isBound {
		return nil
	}
	if !target.IsRun() && r.Actor.Allowed(auth.View, target) {
		return nil
	}
	if old != nil {
		if previous, _ := core.TargetOf(old); previous == target {
			return nil
		}
	}

	var details core.Violations
	details.Add("/labels/"+core.LabelBoundTo,
		fmt.Sprintf("binding %s requires the permission \"view\" on %s", spec.SpecID(), target))
	return core.NewDenial(details...)
}
