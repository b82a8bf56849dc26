package server

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/cmd/stadion/installation"
	"stadion/core/periodic"
)

const (
	diskCheckInterval = 20 * time.Second
	// maxSyncSeconds is the highest accepted mean duration of etcd's writes to its log. An SSD takes a few milliseconds.
	maxSyncSeconds = 0.25
	// minSyncs keeps a single stall from counting as a slow disk.
	minSyncs = 5
)

// syncTotals holds the number and the total duration of an etcd member's writes to its log since its start.
type syncTotals struct{ count, seconds float64 }

// isSlowSince reports whether the writes since an earlier reading were slow. A failed reading is zero.
func (s syncTotals) isSlowSince(earlier syncTotals) bool {
	count := s.count - earlier.count
	return earlier.count > 0 && count >= minSyncs && (s.seconds-earlier.seconds)/count > maxSyncSeconds
}

// hasLocalMember reports whether setup or the chart runs an etcd member beside this server.
func (s Store) hasLocalMember() bool {
	return slices.ContainsFunc(s.Etcd.Endpoints, func(e string) bool { return strings.HasSuffix(e, installation.EndpointsFile) })
}

// watchEtcdDisk keeps h.hasSlowDisk current until ctx is canceled. It returns at once without a local etcd member.
func (h *healthCheck) watchEtcdDisk(ctx context.Context) {
	if !h.opts.Store.hasLocalMember() {
		return
	}

	machine, _ := installation.Layout{}.Machine() // A pod has no such file, and uses the default port.
	member := installation.Endpoint{Host: h.opts.Hostname, Port: machine.EtcdPort}

	var previous syncTotals
	for {
		current := h.readSyncTotals(ctx, member)
		h.hasSlowDisk.Store(current.isSlowSince(previous))
		previous = current

		if !periodic.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
}

// readSyncTotals returns the totals of this machine's member. They are zero after an error, which the check of the members reports.
func (h *healthCheck) readSyncTotals(ctx context.Context, member installation.Endpoint) syncTotals {
	ctx, cancel := context.WithTimeout(ctx, diskCheckInterval)
	defer cancel()

	response, err := sendDirectly(ctx, h.opts.Store.Etcd.TLS, http.MethodGet, member.ClientURL()+"/metrics", nil)
	if err != nil {
		return syncTotals{}
	}
	defer response.Body.Close()
	return parseSyncTotals(io.LimitReader(response.Body, maxStatusBytes))
}

// parseSyncTotals finds the totals in etcd's metrics. An invalid number counts as 0.
func parseSyncTotals(metrics io.Reader) (totals syncTotals) {
	for lines := bufio.NewScanner(metrics); lines.Scan(); {
		switch name, value, _ := strings.Cut(lines.Text(), " "); name {
		case "etcd_disk_wal_fsync_duration_seconds_sum":
			totals.seconds, _ = strconv.ParseFloat(value, 64)
		case "etcd_disk_wal_fsync_duration_seconds_count":
			totals.count, _ = strconv.ParseFloat(value, 64)
		}
	}
	return totals
}
