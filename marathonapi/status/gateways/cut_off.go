package gateways

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/core/tcpprobe"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/types"
)

const (
	// maxLeaderProbes and leaderProbeTimeout limit the probes for one report. The timeout is short, because it delays the receipt.
	maxLeaderProbes    = 4
	leaderProbeTimeout = 300 * time.Millisecond
	// maxProbeAge is how much older than its report the result of a gateway's probe can be.
	maxProbeAge = 3 * time.Second
)

// IsReachedElsewhere reports whether the leader or another gateway reaches a task that a gateway has failed to reach. The
// report must have been recorded.
func (s *Service) IsReachedElsewhere(ctx context.Context, snap *state.Snapshot, report *types.GatewayReport, now core.Timestamp) bool {
	failed := report.Reach.Failed
	if len(failed) == 0 || report.Reach.IsCutOff {
		return false
	}
	if s.Reports.isReachedByPeer(snap, report.ID, failed, now) {
		return true
	}

	var addresses []string
	for _, target := range failed[:min(len(failed), maxLeaderProbes)] {
		if address := taskAddress(snap, target); address != "" {
			addresses = append(addresses, address)
		}
	}

	defer limits.Pause(ctx)()
	return tcpprobe.Any(ctx, addresses, leaderProbeTimeout) != ""
}

// taskAddress returns the address at which the leader probes a target, or "" if the target is not part of its instance.
// A gateway therefore cannot make the leader probe other machines.
func taskAddress(snap *state.Snapshot, target types.GatewayTarget) string {
	instance, exists := snap.Instance(target.Instance)
	address, err := netip.ParseAddrPort(target.Address)
	if !exists || instance.Agent == nil || err != nil {
		return ""
	}

	port := int(address.Port())
	isTargetIP := func(ip core.IPAddress) bool {
		addr, err := netip.ParseAddr(ip.Address)
		return err == nil && addr == address.Addr()
	}
	for _, task := range instance.Tasks {
		if slices.ContainsFunc(task.IPs, isTargetIP) {
			return target.Address
		}
		if slices.Contains(task.HostPorts, port) {
			return net.JoinHostPort(instance.Agent.Host, strconv.Itoa(port))
		}
	}
	return ""
}

// isReachedByPeer reports whether another gateway has reached one of the targets since the given gateway began to fail. An
// earlier success proves nothing, because the task may have stopped since.
func (g *Reports) isReachedByPeer(snap *state.Snapshot, id string, failed []types.GatewayTarget, now core.Timestamp) bool {
	isFailed := map[string]bool{}
	for _, target := range failed {
		isFailed[target.Address] = true
	}

	g.lock(snap)
	defer g.mu.Unlock()
	failingSince := g.entry(snap, id).failingSince
	for _, peer := range g.byID {
		isRecent := peer.receivedAt.Sub(failingSince) >= maxProbeAge && now.Sub(peer.receivedAt) < gatewaySilence
		if isRecent && isFailed[peer.reached] {
			return true
		}
	}
	return false
}
