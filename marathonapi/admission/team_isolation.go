package admission

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/auth/ownership"
	"stadion/marathonapi/limits"
	"stadion/offers/inspect"
)

// checkDefinitions checks that the user may store the definitions in a change. Privileged features and bindings each
// require a permission. Secrets and volumes must belong to the group of the definition that uses them. The check does
// not block, so the scheduler loop may call it.
func (s *Service) checkDefinitions(r access.Request, tree core.Tree, ch core.Change) error {
	if !r.Actor.IsRestricted() {
		return nil
	}

	for _, spec := range ch.Put {
		old, _ := tree.Spec(spec.SpecID())
		if err := r.Actor.CheckSpec(old, spec, s.Engines.VolumeOwner); err != nil {
			return err
		}
		if err := authorizeBinding(r, old, spec); err != nil {
			return err
		}
	}
	return nil
}

// specsWithNewServiceName returns the definitions in a change that request a new or different Kubernetes Service name.
func specsWithNewServiceName(tree core.Tree, ch core.Change) (specs []core.RunSpec) {
	for _, spec := range ch.Put {
		name := core.RequestedServiceName(spec)
		if name == "" {
			continue
		}
		if old, ok := tree.Spec(spec.SpecID()); !ok || core.RequestedServiceName(old) != name {
			specs = append(specs, spec)
		}
	}
	return specs
}

// checkServiceNames rejects a change that requests a Kubernetes Service name that another app or pod holds. Even an
// administrator cannot share such a name. Imported duplicates do not block unrelated changes.
func checkServiceNames(tree core.Tree, ch core.Change) error {
	added := specsWithNewServiceName(tree, ch)
	if len(added) == 0 {
		return nil
	}

	return checkWholeState(tree, func(view *state.View) error {
		if spec := ownership.FindServiceConflict(view, added); spec != nil {
			return errServiceNameTaken(spec)
		}
		return nil
	})
}

// CheckServicesInCluster rejects a change that requests a Service name if the Kubernetes cluster already has a Service
// with that name and a different owner. If the cluster is unreachable, the change is accepted. That is safe because the
// engine never takes over another owner's Service.
func (s *Service) CheckServicesInCluster(ctx context.Context, tree core.Tree, ch core.Change) error {
	for _, spec := range specsWithNewServiceName(tree, ch) {
		for _, engine := range s.Engines.Inspectors() {
			namespace, ok := engine.(inspect.Namespace)
			if !ok {
				continue
			}

			resume := limits.Pause(ctx)
			taken, err := namespace.IsServiceNameTaken(ctx, core.RequestedServiceName(spec), spec.SpecID())
			resume()
			if err != nil {
				s.Log.Warn("cannot check whether a Service name is available", zap.String("id", string(spec.SpecID())),
					zap.Error(err))
				return nil
			}
			if taken {
				return errServiceNameTaken(spec)
			}
		}
	}
	return nil
}

// errServiceNameTaken returns the error for a Service name that is in use. It does not name the owner, which the user
// may not be allowed to view.
func errServiceNameTaken(spec core.RunSpec) error {
	return core.NewValidationError("/labels/"+core.LabelService, fmt.Sprintf(
		"the Service name %q is already in use, or a rollback can still restore it; choose another name for %s",
		core.RequestedServiceName(spec), spec.SpecID()))
}
