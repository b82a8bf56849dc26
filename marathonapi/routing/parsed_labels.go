package routing

import (
	"maps"
	"reflect"
)

// parsedLabels holds the result of parseLabels, which costs more than the rest of a small app's rebuild. It is immutable.
type parsedLabels struct {
	source   *AppState // only the ID, the labels, the definition and the number of members, so that the result can depend on nothing else
	services []*service
	problems []Problem
}

func newParsedLabels(state *AppState, options *Options) *parsedLabels {
	p := &parsedLabels{source: &AppState{ID: state.ID, Labels: state.Labels, Definition: state.Definition, Instances: state.memberCount()}}
	p.services, p.problems = parseLabels(p.source, options)
	return p
}

// isCurrent reports whether the result applies to a later state of the same app. The receiver may be nil.
func (p *parsedLabels) isCurrent(state *AppState) bool {
	if p == nil || p.source.Instances != state.memberCount() {
		return false
	}
	return maps.Equal(p.source.Labels, state.Labels) && reflect.DeepEqual(p.source.Definition, state.Definition)
}

// copyServices returns copies of the services and their backends, whose fields the caller may set.
func (p *parsedLabels) copyServices() []*service {
	services := make([]*service, len(p.services))
	for n, s := range p.services {
		services[n] = new(*s)
		services[n].backend = new(*s.backend)
	}
	return services
}
