package ui

import (
	"strings"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// historyPeriod is a choice for the parameter since of a history.
type historyPeriod struct {
	Label, Value string
	length       time.Duration // 0 for the whole history
}

var historyPeriods = []historyPeriod{
	{"All", "", 0},
	{"Last hour", "1h", time.Hour},
	{"Last 24 hours", "24h", 24 * time.Hour},
	{"Last 7 days", "7d", 7 * 24 * time.Hour},
}

// HistoryPeriods returns the periods that a history offers.
func (*page) HistoryPeriods() []historyPeriod { return historyPeriods }

// serveHistory shows the history of the cluster, or of a group, app or pod that may have been deleted.
func (p *page) serveHistory(rest string) error {
	var data struct {
		ID      core.PathID
		History types.History
		Detail  types.StatusDetail // says whether the subject has been deleted
	}
	data.ID = core.PathID("/" + strings.Trim(rest, "/"))
	if err := p.loadHistory(data.ID, &data.History); err != nil {
		return err
	}

	if data.ID == core.Root {
		return p.render("history", "History", data)
	}
	if err := p.get("/v2/status/apps"+string(data.ID), &data.Detail); err != nil {
		return err
	}
	return p.render("history", "History of "+string(data.ID), data)
}

// loadHistory reads the requested page and period of a history. The API judges a period that is not among historyPeriods.
func (p *page) loadHistory(id core.PathID, into *types.History) error {
	since := p.Query.Get("since")
	for _, period := range historyPeriods {
		if period.length > 0 && period.Value == since {
			since = p.Cluster.Now.Add(-period.length).String()
		}
	}
	return p.getPage(strings.TrimSuffix("/v2/status/history"+string(id), "/"), into, "since", since)
}

// RestoreURL returns the URL of the dialog that undoes the deletion in an event, or "" if there is none or the user may not use it.
func (p *page) RestoreURL(e types.HistoryEvent) string {
	if len(e.RestoreEach) > 0 {
		return p.restoreEachURL(e.RestoreEach)
	}

	id := core.PathID(e.Restore)
	if !strings.HasPrefix(e.Restore, "/") {
		id = core.JobKey(e.Restore).ID()
	}

	if e.Restore == "" || !p.May("create", id) {
		return ""
	}
	return p.URLWith("ask", "restore", "id", e.Restore)
}

func (p *page) restoreEachURL(ids []core.PathID) string {
	query := p.ViewParams()
	for _, id := range ids {
		if p.May("create", id) {
			query.Add("id", string(id))
		}
	}

	if !query.Has("id") {
		return ""
	}
	return encodeQuery(query, []string{"ask", "restore"})
}
