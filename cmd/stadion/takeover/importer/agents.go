package importer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// readAgents reads the agents' attributes from the response of the Mesos master. Constraints depend on these
// attributes, but Marathon's API does not report them.
func (b *builder) readAgents() error {
	if b.src.Mesos == nil || len(b.src.Mesos.Agents) == 0 {
		b.warn("agent attributes could not be read, so attribute constraints will ignore the tasks that are already " +
			"running")
		return nil
	}

	var list struct {
		Slaves []struct {
			ID         string                     `json:"id"`
			Attributes map[string]json.RawMessage `json:"attributes"`
		} `json:"slaves"`
	}
	if err := decode("agents of the Mesos master", b.src.Mesos.Agents, &list); err != nil {
		return err
	}

	for _, s := range list.Slaves {
		a := &core.AgentInfo{ID: s.ID}
		for _, name := range slices.Sorted(maps.Keys(s.Attributes)) {
			a.Attributes = append(a.Attributes, core.Attribute{Name: name, Value: formatAttribute(s.Attributes[name])})
		}
		b.agents[s.ID] = a
	}
	return nil
}

// formatAttribute converts an attribute value from /master/slaves to the form that the value has in offers.
func formatAttribute(raw json.RawMessage) string {
	var text string
	if json.Unmarshal(raw, &text) == nil {
		if items, isSet := strings.CutPrefix(text, "{"); isSet {
			sorted := slices.Sorted(strings.SplitSeq(strings.TrimSuffix(items, "}"), ", "))
			return "{" + strings.Join(sorted, ",") + "}"
		}
		if strings.HasPrefix(text, "[") { // ranges, which the master has already sorted
			return strings.ReplaceAll(text, " ", "")
		}
		return text
	}

	var number float64
	if json.Unmarshal(raw, &number) == nil {
		return offers.FormatScalar(number)
	}
	return string(raw)
}

// agent returns the AgentInfo that all instances on an agent share.
func (b *builder) agent(id, host, region, zone string) *core.AgentInfo {
	a := b.agents[id]
	if a == nil {
		a = &core.AgentInfo{ID: id}
		b.agents[id] = a
	}
	if a.Host == "" {
		a.Host, a.Region, a.Zone = host, region, zone
	}
	return a
}
