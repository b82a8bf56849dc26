package core

// ReasonRequests is the Diagnosis.Reason of an app whose requests fail, hang or are slow. Unlike most reasons, it is not a wait.
const ReasonRequests = "requests"

// ReasonCrashes is the Diagnosis.Reason of an app whose status is Unstable.
const ReasonCrashes = "crashes"

// ManualPath returns the path of the section of the manual that explains the diagnosis, or "" if there is none.
func (d *Diagnosis) ManualPath() string {
	if d == nil || d.Reason == "" {
		return ""
	}

	switch d.Reason {
	case ReasonCrashes:
		return "/docs/troubleshooting#an-app-keeps-crashing"
	case ReasonRequests:
		return "/docs/troubleshooting#an-app-fails-its-requests"
	}
	return "/docs/reference-reasons#" + d.Reason
}

// ManualPath returns the path of the page of the manual that helps with errors of this kind, or "" if there is none.
func (k ErrorKind) ManualPath() string {
	switch k {
	case Invalid:
		return "/docs/reference-fields"
	case Locked:
		return "/docs/reference-reasons#deployment"
	case Forbidden:
		return "/docs/reference-permissions"
	case NoStorage:
		return "/docs/budgets"
	}
	return ""
}
