package server

import (
	"slices"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/ownership"
)

// logSharedNames logs every host, service port, VIP or other name that a stored definition shares with another team. It
// does nothing if rules is nil, which means that there is no permissions file.
func logSharedNames(view *state.View, rules *auth.Rules, log *zap.Logger) {
	var index ownership.Index
	for _, conflict := range index.Conflicts(view, rules, slices.Collect(view.SpecsBelow(core.Root))) {
		log.Warn("definition keeps running, but it shares a name with another team", zap.String("id", string(conflict.ID)),
			zap.String("field", conflict.Field), zap.Stringer("name", conflict.Name), zap.String("other", string(conflict.Other)))
	}
}
