package gateways

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
)

// AddMainURLs gives the row of each app and pod the URL that its own page shows.
func (s *Service) AddMainURLs(rows []types.Row, snap *state.Snapshot, cluster *reach.Cluster, now core.Timestamp) {
	for n, row := range rows {
		spec, exists := snap.Spec(row.ID)
		if !exists || row.Kind == types.KindGroup {
			continue
		}

		d := types.StatusDetail{HostURL: cluster.URL(spec)}
		d.URL, d.URLs = s.AdvertisedURLs(snap, row.ID, now)
		rows[n].MainURL = d.WebURL()
	}
}

// PossibleURL returns the value of StatusDetail.PossibleURL. A program can read its port from the environment, so the guess that
// the port is unused must not hide the only address of a new app.
func (s *Service) PossibleURL(snap *state.Snapshot, id core.PathID, now core.Timestamp) string {
	if spec, exists := snap.Spec(id); !exists || spec.IsResident() || !routing.HasOnlyUnusedPort(spec) {
		return ""
	}

	d := types.StatusDetail{URLs: s.Reports.urlsOf(snap, id, now)}
	if s.AppURL != nil {
		d.URL = s.AppURL(id)
	}
	return d.WebURL()
}

// AdvertisedURLs returns the values of StatusDetail.URL and StatusDetail.URLs. It omits the HTTP URLs of an app such as a database.
func (s *Service) AdvertisedURLs(snap *state.Snapshot, id core.PathID, now core.Timestamp) (embedded string, reported []string) {
	spec, exists := snap.Spec(id)
	if exists && routing.HasOnlyUnusedPort(spec) {
		return "", nil
	}

	reported = s.Reports.urlsOf(snap, id, now)
	if exists && !routing.MaySpeakHTTP(spec) {
		return "", slices.DeleteFunc(reported, func(url string) bool { return strings.HasPrefix(url, "http") })
	}

	if s.AppURL != nil {
		embedded = s.AppURL(id)
	}
	return embedded, reported
}
