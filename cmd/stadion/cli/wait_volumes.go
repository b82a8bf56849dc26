package cli

// This file reports when a change has moved an app or pod to other persistent volumes. An instance passes its health checks with
// any volume, so the user would not otherwise notice that it serves different data.

import (
	"fmt"
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
)

// maxNamedVolumes is the maximum number of volumes in one list of a message.
const maxNamedVolumes = 3

// volumeBaseline is the state of the volumes before a change.
type volumeBaseline struct {
	volumes []volume
	err     error // set if the volumes could not be listed
	// startedAt is the start of the change if the volumes were listed only afterwards, and 0 otherwise. A volume that has become a
	// spare since that time was still in use before the change.
	startedAt core.Timestamp
}

// readVolumeBaseline lists the volumes. It keeps an error for reportVolumeChanges, because that error must not prevent the change.
func (c *invocation) readVolumeBaseline(startedAt core.Timestamp) *volumeBaseline {
	volumes, err := c.fetchVolumes(func(volume) bool { return true })
	return &volumeBaseline{volumes: volumes, err: err, startedAt: startedAt}
}

// reportVolumeChanges prints a message for each watched app or pod that uses other volumes than before the change.
func (w *changeWatcher) reportVolumeChanges() {
	ids := slices.DeleteFunc(w.ids(), func(id core.PathID) bool {
		d := w.specs[id].StatusDetail
		return d == nil || !hasPersistentVolumes(d.Definition)
	})
	if w.volumesBefore == nil || len(ids) == 0 || w.ctx.Err() != nil {
		return
	}

	after, err := w.fetchVolumes(func(v volume) bool { return slices.Contains(ids, v.Spec) })
	if err != nil || w.volumesBefore.err != nil {
		w.log.PrintLine("Could not check whether the persistent volumes in use have changed. List them: %s", w.commandf("volume list"))
		return
	}

	for _, id := range ids {
		if text := w.volumesBefore.describeChange(id, after); text != "" {
			w.log.PrintLine("%s", text)
			w.suggest("List the volumes: %s", w.commandf("volume list %s", id))
		}
	}
}

// describeChange returns sentences about the volumes that an app or pod has stopped using or uses again. It returns "" if there are
// none, even if the change has added a new volume.
func (b *volumeBaseline) describeChange(id core.PathID, after []volume) string {
	statesBefore, statesAfter := statesOf(b.volumes), statesOf(after)

	var used, reused, adopted, created []string
	for _, v := range after {
		if v.Spec != id || v.State != volumeUsed {
			continue
		}

		used = append(used, v.label())
		switch statesBefore[v.ID] {
		case volumeUsed:
		case "":
			created = append(created, v.label())
		case volumeSpare:
			reused = append(reused, v.label())
		default:
			adopted = append(adopted, v.label())
		}
	}

	var kept, destroyed []string
	for _, v := range b.volumes {
		wasUsed := v.State == volumeUsed || (v.State == volumeSpare && b.startedAt != 0 && v.Since >= b.startedAt)
		if v.Spec != id || !wasUsed {
			continue
		}

		switch statesAfter[v.ID] {
		case volumeUsed:
		case "", volumeFreeing:
			destroyed = append(destroyed, v.label())
		default:
			kept = append(kept, v.label())
		}
	}

	// A new app starts on empty volumes even if Kubernetes still keeps those that were deleted with its predecessor.
	isDiscarded := func(v volume) bool { return v.Spec == id && v.IsDiscarded }
	hadVolumes := slices.ContainsFunc(b.volumes, func(v volume) bool { return v.Spec == id && v.isOwned() })
	for _, v := range after {
		if isDiscarded(v) && !hadVolumes && len(created) > 0 {
			kept = append(kept, v.label())
		}
	}

	hasReleased := len(kept)+len(destroyed) > 0
	if len(used) == 0 || (!hasReleased && len(reused)+len(adopted) == 0) {
		return ""
	}

	var sentences []string
	add := func(labels []string, template string) {
		if len(labels) > 0 {
			sentences = append(sentences, fmt.Sprintf(template, id, format.List(labels, maxNamedVolumes)))
		}
	}
	add(reused, "%s now uses older data from a spare volume: %s.")
	add(adopted, "%s now uses the data of a volume that was orphaned: %s.")
	add(created, "%s now uses a new, empty volume: %s.")
	if len(reused)+len(adopted)+len(created) == 0 {
		add(used, "%s continues with the volume %s.")
	}
	add(kept, "%s no longer uses the volume %s, whose data is kept.")
	add(destroyed, "%s no longer has the volume %s.")
	return joinWords(sentences...)
}

// statesOf returns the state of each volume by its ID.
func statesOf(volumes []volume) map[string]string {
	states := make(map[string]string, len(volumes))
	for _, v := range volumes {
		states[v.ID] = v.State
	}
	return states
}

// label returns a name such as `"data" on agent1 (0ab6b7c1)`.
func (v volume) label() string { return fmt.Sprintf("%q on %s (%s)", v.Name, v.Host, shortID(v.ID)) }

// hasPersistentVolumes reports whether the definition of an app or pod has a persistent volume.
func hasPersistentVolumes(definition []byte) bool {
	return gjson.GetBytes(definition, "container.volumes.#.persistent|0").Exists() ||
		gjson.GetBytes(definition, "volumes.#.persistent|0").Exists()
}
