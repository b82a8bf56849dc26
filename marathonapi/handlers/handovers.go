package handlers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/offers/inspect"
)

// maxForwardingNodes limits the nodes through which the gateways reach the apps that were handed over. Each node is a
// target of each such app.
const maxForwardingNodes = 8

// knownHandovers returns the handovers to plain Kubernetes. The result is empty while they are unknown.
func (s *Server) knownHandovers() []inspect.Handover {
	for _, engine := range s.inspectors() {
		if lister, ok := engine.(inspect.HandoverLister); ok {
			list, _ := lister.Handovers()
			return list
		}
	}
	return nil
}

// handedOverRouting returns the value of ownership.Index.HandedOver.
func (s *Server) handedOverRouting() (apps []string) {
	for _, h := range s.knownHandovers() {
		if len(h.Routing) > 0 {
			apps = append(apps, string(h.Routing))
		}
	}
	return apps
}

// forwardingNodes returns the hosts of some reachable nodes of the engine that hands apps over. It prefers nodes that
// are not being drained.
func (s *Server) forwardingNodes(ctx context.Context) ([]string, error) {
	var open, closed []string
	for _, engine := range s.inspectors() {
		if _, ok := engine.(inspect.HandoverLister); !ok {
			continue
		}
		agents, err := engine.Agents(ctx)
		if err != nil {
			return nil, err
		}

		for _, a := range agents {
			if a.Unreachable {
				continue
			}
			if a.Closed {
				closed = append(closed, a.Host)
			} else {
				open = append(open, a.Host)
			}
		}
	}

	if len(open) == 0 {
		open = closed
	}
	slices.Sort(open)
	return open[:min(len(open), maxForwardingNodes)], nil
}

// checkNotHandedOver rejects a change that would bring back an app or pod that runs on plain Kubernetes, as an old
// pipeline or a rollback would. If the handovers are unknown, the change is accepted. The Kubernetes engine then still
// starts no pod for the app.
func (s *Server) checkNotHandedOver(tree core.Tree, ch core.Change) error {
	for _, h := range s.knownHandovers() {
		_, exists := tree.Spec(h.ID)
		if !exists && h.Job == "" && slices.ContainsFunc(ch.Put, func(spec core.RunSpec) bool { return spec.SpecID() == h.ID }) {
			return errHandedOver(&h)
		}
	}
	return nil
}

// checkJobNotHandedOver rejects a new job that already runs as a CronJob. Without this check, it would run twice if its
// engine is Mesos.
func (s *Server) checkJobNotHandedOver(_ *state.View, old, job *core.Job) error {
	for _, h := range s.knownHandovers() {
		if old == nil && h.Job != "" && h.ID == job.Key.Path() {
			return errHandedOver(&h)
		}
	}
	return nil
}

func errHandedOver(h *inspect.Handover) error {
	return core.NewValidationError("/id", fmt.Sprintf("%s was handed over to plain Kubernetes; change its manifests "+
		"instead, or delete its workload and the Service %s to use the ID again", h.ID, h.Forwarder))
}

// handoverWarnings returns a warning if a backup contains apps, pods or jobs that run on plain Kubernetes.
func (s *Server) handoverWarnings(backup *state.View) []string {
	var ids []string
	for _, h := range s.knownHandovers() {
		_, exists := backup.Spec(h.ID)
		if h.Job != "" {
			_, exists = backup.Job(h.Job)
		}
		if exists && h.IsComplete {
			ids = append(ids, string(h.ID))
		}
	}

	if len(ids) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("The backup contains %s that plain Kubernetes now runs, such as %s. Delete them again after "+
		"the restore. Those that were on Mesos at the time of the backup run twice until then.",
		format.Count(len(ids), "definition"), strings.Join(ids[:min(len(ids), maxSpecsInWarning)], ", "))}
}
