package charts

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// maxEpisodes is the number of episodes that FindErrors lists.
const maxEpisodes = 3

// FindErrors returns the times in which requests have failed, or nil if there were none. It only describes the chart. Whether an app
// needs attention is decided in package traffic. isFailingNow says whether requests have failed in the last seconds.
func (d *Data) FindErrors(isFailingNow bool, now core.Timestamp) *types.ErrorEpisodes {
	// Users see whole minutes, and the current step must not seem to end when it begins.
	end := NewAxis(time.Minute, now).TimeOf(1)

	for _, percent := range []int{5, 1, 0} {
		episodes := d.findEpisodes(float64(percent)/100, end)
		if len(episodes) == 0 {
			continue
		}

		// The mean of the current step keeps the errors of an episode that is already over.
		if last := &episodes[len(episodes)-1]; last.Until == end && isFailingNow {
			last.Until = 0
		}

		earlier := max(0, len(episodes)-maxEpisodes)
		return &types.ErrorEpisodes{MinPercent: percent, Latest: slices.Clone(episodes[earlier:]), Earlier: earlier}
	}
	return nil
}

// findEpisodes returns the runs of steps in which at least the given share of the requests has failed. No run ends after latest.
func (d *Data) findEpisodes(minShare float64, latest core.Timestamp) (episodes []types.ErrorEpisode) {
	requests, errors := d.Series[Requests], d.Series[Errors]
	isKnown := func(step int) bool { return step >= 0 && requests.IsKnown(step) && errors.IsKnown(step) }

	isInEpisode := false
	for step := range requests {
		// A step without requests shows no recovery.
		if !isKnown(step) || requests[step] == 0 {
			continue
		}

		share := min(errors[step]/requests[step], 1)
		if share == 0 || share < minShare {
			isInEpisode = false
			continue
		}

		end := min(d.TimeOf(step+1), latest)
		if !isInEpisode {
			isInEpisode = true
			episodes = append(episodes, types.ErrorEpisode{BeganBy: end})
			if isKnown(step - 1) {
				episodes[len(episodes)-1].BeganAfter = d.TimeOf(step)
			}
		}

		episode := &episodes[len(episodes)-1]
		episode.Until, episode.PeakShare = end, max(episode.PeakShare, share)
	}
	return episodes
}
