package overview

import (
	"fmt"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
)

const (
	// tokenExpiryWarning is how long before its expiry a token is reported.
	tokenExpiryWarning = 14 * 24 * time.Hour
	// tokenUsePeriod is how long a token counts as being in use after the start of the day of its last use. It covers
	// weekly jobs.
	tokenUsePeriod = 8 * 24 * time.Hour
)

// ExpiringTokens returns a sentence about the API tokens that are in use and expire soon, or "" if there are none.
func (s *Service) ExpiringTokens(snap *state.Snapshot) (problem string, count int) {
	now := core.NewTimestamp(s.Now())
	var first *state.Token
	for t := range snap.Tokens() {
		isInUse := t.LastUsedDay != 0 && now.Sub(t.LastUsedDay) < tokenUsePeriod
		expiresSoon := t.ExpiresAt > now && t.ExpiresAt.Sub(now) <= tokenExpiryWarning
		if t.IsSession || !isInUse || !expiresSoon {
			continue
		}

		count++
		if first == nil || t.ExpiresAt < first.ExpiresAt {
			first = t
		}
	}
	if first == nil {
		return "", 0
	}

	problem = fmt.Sprintf("The API token %s (%s) of %s is in use and expires on %s. Replace it, and then revoke it.",
		first.Name, first.ID, first.Owner, first.ExpiresAt.Time().UTC().Format(time.DateOnly))
	if count > 1 {
		problem = format.Count(count, "API token") + " expire soon. " + problem
	}
	return problem, count
}
