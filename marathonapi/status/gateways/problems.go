package gateways

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/traffic/marathonlb"
	"stadion/marathonapi/types"
)

const (
	// maxListedGatewayProblems limits the problems that are described for the cluster and for one app.
	maxListedGatewayProblems = 5
	maxGatewaysPerProblem    = 3
)

// sharedProblem is a problem together with the gateways that report it.
type sharedProblem struct {
	types.GatewayProblem
	gateways []string // sorted
}

// String returns sentences that begin with the gateways.
func (p *sharedProblem) String() string {
	noun := "Gateway"
	if len(p.gateways) > 1 {
		noun = "Gateways"
	}
	return fmt.Sprintf("%s %s: %s", noun, format.List(p.gateways, maxGatewaysPerProblem), p.Message)
}

// sharedProblems returns the distinct problems of the gateways that are reporting. The problems that are no outage come first,
// because they are often the cause of the others.
func (g *Reports) sharedProblems(snap *state.Snapshot, now core.Timestamp) []*sharedProblem {
	g.lock(snap)
	defer g.mu.Unlock()

	drift := g.findDrift(snap, now)
	byText := map[types.GatewayProblem]*sharedProblem{}
	for stored := range snap.Gateways() {
		report := g.byID[stored.ID]
		if report == nil || now.Sub(report.receivedAt) >= core.GatewayTimeout {
			continue
		}

		for _, p := range slices.Concat(report.problems, drift[stored.ID]) {
			if p.UncoveredHost != "" {
				continue // It concerns only the app's team, because no client is known to be harmed.
			}

			key := types.GatewayProblem{App: p.App, Message: p.Message}
			shared := byText[key]
			if shared == nil {
				shared = &sharedProblem{GatewayProblem: p}
				byText[key] = shared
			}
			shared.gateways = append(shared.gateways, stored.ID)
			shared.IsExpected = shared.IsExpected && p.IsExpected
		}
	}

	return slices.SortedFunc(maps.Values(byText), func(a, b *sharedProblem) int {
		switch {
		case a.IsOutage == b.IsOutage:
			return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Message, b.Message))
		case a.IsOutage:
			return 1
		}
		return -1
	})
}

// describeGatewayProblems returns the problems for a user who may view all apps.
func describeGatewayProblems(problems []*sharedProblem) (sentences []string) {
	for _, p := range problems[:min(len(problems), maxListedGatewayProblems)] {
		text := p.String()
		if p.App != "" {
			text += " This affects " + string(p.App) + "."
		}
		sentences = append(sentences, text)
	}

	if more := len(problems) - len(sentences); more > 0 {
		sentences = append(sentences, "The logs of the gateways list "+format.Count(more, "further problem")+".")
	}
	return sentences
}

// ReportedGatewayProblems returns the problems that the gateways report. The expected ones come last, and have their own limit, so
// that they cannot crowd out a problem that needs an alert.
func (s *Service) ReportedGatewayProblems(r access.Request) (problems []types.Problem) {
	all := s.Reports.sharedProblems(r.Snap, core.NewTimestamp(s.Now()))
	for _, isExpected := range []bool{false, true} {
		selected := slices.DeleteFunc(slices.Clone(all), func(p *sharedProblem) bool { return p.IsExpected != isExpected })
		for _, p := range types.ClusterProblems(types.AlertGatewayProblem, describeGatewayProblems(selected)...) {
			p.IsExpected = isExpected
			problems = append(problems, p)
		}
	}
	return problems
}

// OutagesBySpec returns the value of status.Reader.GatewayOutages.
func (s *Service) OutagesBySpec(snap *state.Snapshot, now core.Timestamp) map[core.PathID]status.GatewayOutage {
	outages := s.Reports.OutagesBySpec(snap, now)
	for _, id := range s.MarathonLB.UnlistedApps() {
		sentences := strings.TrimSpace(marathonlb.Unlisted + " " + outages[id].Sentences)
		outages[id] = status.GatewayOutage{Sentences: sentences, NeedsAlert: true}
	}
	return outages
}

// OutagesBySpec returns the outages that the gateways report.
func (g *Reports) OutagesBySpec(snap *state.Snapshot, now core.Timestamp) map[core.PathID]status.GatewayOutage {
	outages := map[core.PathID]status.GatewayOutage{}
	counts := map[core.PathID]int{}
	for _, p := range g.sharedProblems(snap, now) {
		if !p.IsOutage {
			continue
		}

		outage := outages[p.App]
		outage.NeedsAlert = outage.NeedsAlert || !p.IsExpected
		if counts[p.App] < maxListedGatewayProblems {
			outage.Sentences = strings.TrimSpace(outage.Sentences + " " + p.String())
		}
		outages[p.App] = outage
		counts[p.App]++
	}
	return outages
}

// Problems returns a sentence about the gateways and the marathon-lbs that need attention, or "" if there are none.
func (s *Service) Problems(snap *state.Snapshot) (problem string, count int) {
	for _, g := range s.Reports.Describe(snap, core.NewTimestamp(s.Now())) {
		if g.Problem == "" {
			continue
		}
		count++
		if count == 1 {
			problem = g.Problem
		}
	}

	if count > 1 {
		problem = format.Count(count, "gateway") + " need attention. " + problem
	}

	agentProblem, agents := s.agentProblems(snap)
	problem = strings.TrimSpace(problem + " " + agentProblem)

	statisticsProblem, addresses := s.marathonLBProblems()
	return strings.TrimSpace(problem + " " + statisticsProblem), count + agents + addresses
}

// marathonLBProblems returns the first problem with the statistics of marathon-lb, or "" if there is none.
func (s *Service) marathonLBProblems() (problem string, count int) {
	problems := s.MarathonLB.Problems()
	switch len(problems) {
	case 0:
		return "", 0
	case 1:
		return problems[0], 1
	}
	return "The statistics of marathon-lb have " + format.Count(len(problems), "problem") + ". " + problems[0], len(problems)
}
