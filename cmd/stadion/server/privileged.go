package server

import (
	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// logPrivilegedDefinitions logs every stored definition that only a user with the "privileged" permission can change.
// After an upgrade, these entries show the operator which users need that permission. The function does nothing if
// rules is nil, which means that there is no permissions file.
func logPrivilegedDefinitions(view *state.View, rules *auth.Rules, log *zap.Logger) {
	if rules == nil {
		return
	}

	report := func(id core.PathID, fields []string) {
		if len(fields) > 0 {
			log.Warn("definition keeps running, but changing it requires the privileged permission",
				zap.String("id", string(id)), zap.Strings("fields", fields))
		}
	}

	for spec := range view.SpecsBelow(core.Root) {
		report(spec.SpecID(), rules.PrivilegedSpecFields(spec))
	}
	for _, dialect := range []core.Dialect{core.Metronome, core.Chronos, core.Workflows} {
		for job := range view.Jobs(dialect) {
			report(job.Key.ID(), rules.PrivilegedJobFields(job.Job))
		}
	}
}
