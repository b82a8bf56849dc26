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
	}
	data.ID = core.PathID("/" + strings.Trim(rest, "/"))
	if err := p.loadHistory(data.ID, &data.History); err != nil {
		return err
	}

	if data.ID == core.Root {
		return p.render("history", "History", data)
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
