package cli

import (
	"errors"
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// explainDenial improves Marathon's generic 403 response to a change. The returned error names the missing permission
// and the ID on which it is needed. Other errors are returned unchanged.
//
// Set needsForce if the same change was allowed without the force parameter. The missing permission is then "force".
func (c *invocation) explainDenial(err error, ch change, needsForce bool) error {
	denial, ok := asGenericDenial(err)
	if !ok {
		return err
	}
	target := format.List(toStrings(ch.ids), 3)
	var deniedID core.PathID // The server names the ID only if the user may view it.
	if len(denial.Details) > 0 {
		if strings.Contains(strings.Join(denial.Details[0].Errors, " "), "permission") {
			// Keep the error, because its details already name the fields that require the "privileged" permission.
			return err
		}
		target, deniedID = denial.Details[0].Path, core.PathID(denial.Details[0].Path)
	}
	permission := "force"
	if !needsForce {
		permission = c.requiredPermission(ch, deniedID)
	}
	explained := toError(err)
	//nolint:revive,staticcheck // The command line prints its errors as full sentences.
	explained.Err = fmt.Errorf("Permission denied: you need the %s permission on %s.", permission, target)
	return explained
}

// explainBackupDenial names the missing permission if err is the generic 403 response to a backup or restore. Other
// errors are returned unchanged.
func explainBackupDenial(err error) error {
	if _, ok := asGenericDenial(err); !ok {
		return err
	}
	explained := toError(err)
	explained.Err = exitErrorf(explained.Code, "Permission denied: you need the * permission (all permissions) on /.").Err
	return explained
}

// asGenericDenial returns the API error in err and reports whether it is Marathon's generic 403 response.
func asGenericDenial(err error) (*core.Error, bool) {
	denial, ok := errors.AsType[*core.Error](err)
	return denial, ok && denial.Kind == core.Forbidden && strings.HasPrefix(denial.Message, "Not Authorized")
}

// requiredPermission returns the name of the permission that a change requires on id. If id is empty, it returns the
// permission required on the IDs that the change targets.
func (c *invocation) requiredPermission(ch change, id core.PathID) string {
	isDeploy := len(ch.documents) > 0
	switch {
	case ch.verb == "Delete", isDeploy && id != "" && !definedIDs(ch.documents)[string(id)]:
		return "delete"
	case id == "" && isDeploy:
		return "create (if new) or update"
	case id != "":
		if d, err := c.backend.getDetail(id, ""); err == nil && d.Kind == types.KindNone {
			return "create"
		}
	}
	return "update"
}
