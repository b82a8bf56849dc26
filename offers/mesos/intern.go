package mesos

import (
	"slices"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers"
)

// interner deduplicates values that recur in events: agent IDs, addresses and agent descriptions. It returns the same
// AgentInfo pointer for an agent until one of the agent's fields changes. Only the goroutine that reads the stream may
// use the interner.
type interner struct {
	strings map[string]string
	agents  map[string]knownAgent
}

// knownAgent holds the scheduler's view of an agent, and its typed attributes for the API.
type knownAgent struct {
	info  *core.AgentInfo
	types []mesos.Value_Type
	typed []offers.Attribute
}

func newInterner() *interner {
	return &interner{strings: map[string]string{}, agents: map[string]knownAgent{}}
}

// intern returns an earlier string that equals s, or s if there is none.
func (in *interner) intern(s string) string {
	if earlier, ok := in.strings[s]; ok {
		return earlier
	}

	if len(in.strings) >= maxInterned {
		clear(in.strings)
	}
	in.strings[s] = s
	return s
}

// agent returns the given AgentInfo and its typed attributes. If the agent has not changed since the last call, it
// returns the cached copies instead.
func (in *interner) agent(a *core.AgentInfo, list []mesos.Attribute) (*core.AgentInfo, []offers.Attribute) {
	if old, ok := in.agents[a.ID]; ok && sameAgent(old.info, a) && sameTypes(old.types, list) {
		return old.info, old.typed
	}

	if len(in.agents) >= maxInterned {
		clear(in.agents)
	}
	k := knownAgent{info: a, typed: typedAttributes(list)}
	for i := range list {
		k.types = append(k.types, list[i].Type)
	}
	in.agents[a.ID] = k
	return k.info, k.typed
}

// sameTypes reports whether the attributes have the given types. Comparing the attributes as strings does not detect a
// changed type, because the number 1 and the text "1" have the same string form.
func sameTypes(kinds []mesos.Value_Type, list []mesos.Attribute) bool {
	if len(kinds) != len(list) {
		return false
	}
	for i := range list {
		if list[i].Type != kinds[i] {
			return false
		}
	}
	return true
}

func sameAgent(a, b *core.AgentInfo) bool {
	isSameMachine := a.Host == b.Host && a.ID == b.ID
	isSameDomain := a.Region == b.Region && a.Zone == b.Zone
	return isSameMachine && isSameDomain && slices.Equal(a.Attributes, b.Attributes)
}
