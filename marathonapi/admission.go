package marathonapi

import "stadion/core"

// admissionCheck returns an error if a change of apps, pods or groups must be rejected. It must be a pure function of
// the tree and the change, because the scheduler repeats it if the tree has changed in the meantime.
type admissionCheck func(tree core.Tree, ch core.Change) error

// admissionChecks returns the checks that every change must pass, in order. Authorization comes first, so that the
// other errors reveal nothing to a client without permission. Marathon's own validation follows, so that its errors
// take precedence over those of Stadion's extensions.
func (s *Server) admissionChecks(r *request) []admissionCheck {
	return []admissionCheck{
		r.authorizeChange,
		r.definitions.CheckChange,
		func(tree core.Tree, ch core.Change) error { return s.checkDefinitions(r, tree, ch) },
		s.checkAlertReceivers,
		s.checkSecrets,
		s.checkAutoscaleQueries,
		checkServiceNames,
		s.checkNotHandedOver,
		func(tree core.Tree, ch core.Change) error { return s.checkNames(r, tree, ch) },
	}
}

// admit returns the error of the first admission check that rejects the change, or nil.
func (s *Server) admit(r *request, tree core.Tree, ch core.Change) error {
	for _, check := range s.admissionChecks(r) {
		err := check(tree, ch)
		if err != nil {
			return err
		}
	}
	return nil
}
