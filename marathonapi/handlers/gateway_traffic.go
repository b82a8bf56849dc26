package handlers

import (
	"context"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

const (
	// maxReportedRate is far above any real rate or latency, and low enough that sums and products stay finite.
	maxReportedRate = 1e12
	// maxBackendNameRunes limits the names under which the scheduler keeps the evidence of a release.
	maxBackendNameRunes = 300
)

// checkReportedNumbers rejects rates that could add up to infinity, which no JSON response can contain.
func checkReportedNumbers(report *types.GatewayReport) error {
	for _, versions := range report.Traffic {
		for _, v := range versions {
			numbers := []float64{v.RequestsPerSecond, v.ErrorsPerSecond, v.MeanLatencyMs}
			for _, i := range v.Instances {
				numbers = append(numbers, i.MeanLatencyMs)
			}

			if slices.Max(numbers) > maxReportedRate || slices.Min(numbers) < -maxReportedRate {
				return core.NewValidationError("/traffic", "must have rates and latencies of at most 1e12")
			}
		}
	}
	return nil
}

// submitResponses passes the responses in a report to the scheduler.
func (s *Server) submitResponses(ctx context.Context, report *types.GatewayReport) error {
	if len(report.Responses) == 0 {
		return nil
	}

	command := machine.ReportResponses{Gateway: report.ID, SampledAt: report.SampledAt}
	room := types.MaxReportedInstances
	for _, id := range slices.Sorted(maps.Keys(report.Responses)) {
		instances := report.Responses[id][:min(len(report.Responses[id]), room)]
		for n := range instances {
			instances[n].Backend = format.Truncate(instances[n].Backend, maxBackendNameRunes)
		}
		if len(instances) > 0 {
			command.Specs = append(command.Specs, machine.SpecResponses{ID: id, Instances: instances})
			room -= len(instances)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, gatewaySubmitTimeout)
	defer cancel()
	_, err := s.loop.Submit(ctx, command)
	return err
}
