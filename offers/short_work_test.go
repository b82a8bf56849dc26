package offers

import (
	"testing"

	"stadion/core"
)

func TestParseShortWorkAgents(t *testing.T) {
	for input, want := range map[string]ShortWorkAgents{
		"": {}, "pool:batch": {"pool", "batch"}, "example.com/pool:a:b": {"example.com/pool", "a:b"},
	} {
		if got, err := ParseShortWorkAgents(input); got != want || err != nil {
			t.Errorf("ParseShortWorkAgents(%q) = %v, %v, want %v", input, got, err, want)
		}
	}
	for _, input := range []string{"pool", "pool=batch", "pool:", ":batch", "pool: batch", "pool:a;rack:b"} {
		if got, err := ParseShortWorkAgents(input); err == nil {
			t.Errorf("ParseShortWorkAgents(%q) = %v, want an error", input, got)
		}
	}
}

// An instance whose volumes are on a dedicated agent can still start there.
func TestReservedInstanceMayUseDedicatedAgent(t *testing.T) {
	compiled := Compile(&Config{ShortWorkAgents: ShortWorkAgents{"pool", "batch"}}, &core.App{ID: "/db"})
	agent := &core.AgentInfo{Attributes: []core.Attribute{{Name: "pool", Value: "batch"}}}
	for inst, want := range map[*core.Instance]bool{{}: true, {Reservation: &core.Reservation{}}: false} {
		if got := compiled.IsSeparatedFrom(agent, inst); got != want {
			t.Errorf("IsSeparatedFrom(reservation %v) = %v, want %v", inst.Reservation, got, want)
		}
	}
}
