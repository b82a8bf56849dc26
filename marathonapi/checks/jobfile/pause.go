package jobfile

import (
	"strconv"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/dialect"
)

// pauseFields holds the field that says whether a job is paused.
var pauseFields = map[core.Dialect]string{
	core.Metronome: "schedules.0.enabled",
	core.Workflows: "schedule.enabled",
	core.Chronos:   "disabled",
}

// PauseQuery returns the query for SaveRequest with which a paused job stays paused, unless its definition says otherwise.
func PauseQuery(d editable.Definition) string {
	return dialect.ParamKeepPause + "=" + strconv.FormatBool(keepsPause(d))
}

func keepsPause(d editable.Definition) bool {
	return d.Get(pauseFields[Key(d).Dialect()]).Type == gjson.Null
}
