package handlers

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/ownership"
	"stadion/offers/inspect"
)

// checkDefinitions checks that the user may store the definitions in a change. Privileged features and bindings each
// require a permission. Secrets and volumes must belong to the group of the definition that uses them. The check does
// not block, so the scheduler loop may call it.
func (s *Server) checkDefinitions(r *request, tree core.Tree, ch core.Change) error {
	if !r.actor.IsRestricted() {
		return nil
	}

	for _, spec := range ch.Put {
		old, _ := tree.Spec(spec.SpecID())
		if err := r.actor.CheckSpec(old, spec, s.volumeOwner); err != nil {
			return err
		}
		if err := r.authorizeBinding(old, spec); err != nil {
			return err
		}
	}
	return nil
}

// checkExec checks that the user may run a command in a task. It uses the version of the definition that the task was
// launched with, which may be more privileged than the current version. If the task is a workflow step that refers to a
// job, the task has the secrets and volumes of that job. The user then needs the permissions on that job as well.
func (r *request) checkExec(box sandbox) error {
	i, ok := r.snap.Instance(box.instance)
	if !ok || !r.actor.IsRestricted() {
		return nil
	}

	if i.Spec.IsRun() {
		owner, app := r.snap.SecretOwner(i), r.snap.AppOfRun(i)
		if err := r.actor.CheckJobCommand(auth.Exec, owner, app); err != nil {
			return err
		}
		return r.actor.CheckJobCommand(auth.Exec, box.spec, app)
	}

	spec, ok := r.snap.SpecAt(i.Spec, i.Version)
	if !ok {
		return core.Errorf(core.Conflict, "The definition of task %s is no longer stored.", box.ID)
	}
	return r.actor.CheckCommand(box.spec, spec)
}

// volumeOwner implements auth.VolumeOwner by querying the engines of the current leadership term.
func (s *Server) volumeOwner(name string) (core.PathID, error) {
	for _, engine := range s.inspectors() {
		if namespace, ok := engine.(inspect.Namespace); ok {
			if owner, err := namespace.VolumeOwner(name); owner != "" || err != nil {
				return owner, err
			}
		}
	}
	return "", nil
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
	if spec := ownership.FindServiceConflict(readWholeState(tree), added); spec != nil {
		return errServiceNameTaken(spec)
	}
	return nil
}

// checkServicesInCluster rejects a change that requests a Service name if the Kubernetes cluster already has a Service
// with that name and a different owner. If the cluster is unreachable, the change is accepted. That is safe because the
// engine never takes over another owner's Service.
func (s *Server) checkServicesInCluster(ctx context.Context, tree core.Tree, ch core.Change) error {
	for _, spec := range specsWithNewServiceName(tree, ch) {
		for _, engine := range s.inspectors() {
			namespace, ok := engine.(inspect.Namespace)
			if !ok {
				continue
			}

			taken, err := namespace.IsServiceNameTaken(ctx, core.RequestedServiceName(spec), spec.SpecID())
			if err != nil {
				s.log.Warn("cannot check whether a Service name is available", zap.String("id", string(spec.SpecID())),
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
