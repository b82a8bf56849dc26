package ui

import (
	"path"
	"slices"
)

// This file defines the list of volumes in the form of an app.

// These constants are the options in the column Access.
const (
	writable = "Writable"
	readOnly = "Read-only"
)

// volumeCollection selects the volumes that hold data. Files and secrets are stored in the same array, but have lists of their own.
var volumeCollection = collection{path: volumesPath, owns: func(m member) bool { return !isConfigFile(m) && !isSecretReference(m) }}

func volumesPart() *part {
	return &part{
		Name: "volumes", Title: "Volumes", Noun: "volume", HasLabels: true, paths: []string{errorPath(volumesPath)},
		columns: []column{
			{name: "name", Label: "Name", Hint: "data, or /path on the agent", Width: 2},
			{name: "size", Label: "Size", Unit: "MiB", Width: 2},
			{name: "mount", Label: "Mounted at", Width: 2, IsCode: true},
			{name: "access", Label: "Access", Width: 1, Options: []string{writable, readOnly}},
		},
		read: readVolumes, write: writeVolumes, finish: arrangeVolumeColumns,
	}
}

// volumeRow holds the indexes of the volumes that one row shows. A persistent volume is a directory in the sandbox, and a second volume
// is needed to mount that directory at another path in the container. The field mount is the index of the second volume, or -1.
type volumeRow struct{ volume, mount int }

// pairVolumes returns a row for each volume, except that a persistent volume shares its row with the volume that mounts it.
func pairVolumes(volumes []member) (rows []volumeRow) {
	isMount := map[int]bool{}
	for n, v := range volumes {
		mount := -1
		if v.value.Has("persistent") {
			name := v.value.Get("containerPath").Str
			mountsIt := func(m member) bool { return m.value.Get("hostPath").Str == name && !m.value.Has("persistent") }
			mount = slices.IndexFunc(volumes, mountsIt)
		}
		if isMount[mount] {
			mount = -1
		}
		isMount[mount] = mount >= 0
		rows = append(rows, volumeRow{n, mount})
	}
	return slices.DeleteFunc(rows, func(r volumeRow) bool { return isMount[r.volume] })
}

// volumePaths returns the JSON paths of the fields that hold the name and the size of a volume. The second path is empty for a directory
// of the agent, which has no size.
func volumePaths(v definition) (name, size string) {
	switch {
	case v.Has("persistent"):
		return "containerPath", "persistent.size"
	case v.Has("external"):
		return "external.name", "external.size"
	}
	return "hostPath", ""
}

func readVolumes(d definition) (rows [][]string) {
	volumes := volumeCollection.members(d)
	for _, pair := range pairVolumes(volumes) {
		v := volumes[pair.volume].value
		mounted, mountPath := v, v.Get("containerPath").Str
		if pair.mount >= 0 {
			mounted = volumes[pair.mount].value
			mountPath = mounted.Get("containerPath").Str
		} else if v.Has("persistent") {
			mountPath = ""
		}

		access := writable
		if mounted.Get("mode").Str == "RO" {
			access = readOnly
		}

		name, size := volumePaths(v)
		rows = append(rows, []string{v.Get(name).Str, v.Get(size).String(), mountPath, access})
	}
	return rows
}

// writeVolumes writes the rows to the app's volumes. The volumes of a row that the user has not edited stay as they are.
func writeVolumes(d *definition, p *part) {
	old := volumeCollection.members(*d)
	pairs := pairVolumes(old)
	kept := map[int]member{}
	var added []member
	store := func(index int, v definition) {
		switch {
		case v == "":
			// The row has no second volume.
		case index >= 0:
			kept[index] = member{value: v}
		default:
			added = append(added, member{value: v})
		}
	}

	for _, r := range p.filledRows() {
		pair := volumeRow{-1, -1}
		var volume, mount definition
		if r.origin != newRow {
			pair = pairs[r.origin]
			volume = old[pair.volume].value
		}
		if pair.mount >= 0 {
			mount = old[pair.mount].value
		}

		if r.isEdited() {
			updateVolume(&volume, &mount, r, d.Has("container.docker.image"))
		}
		store(pair.volume, volume)
		store(pair.mount, mount)
	}
	volumeCollection.replace(d, kept, added)
}

// updateVolume writes a row to its volume. For a persistent volume, it also creates, updates or clears the second volume that mounts it.
// Both definitions are empty for a new row. A new row becomes a persistent volume unless its name is an absolute path on the agent.
func updateVolume(volume, mount *definition, r *row, hasImage bool) {
	name, size, mountPath, access := r.Cells[0], r.Cells[1], r.Cells[2], r.Cells[3]
	if r.origin == newRow && !path.IsAbs(name.value()) {
		*volume = `{"containerPath":"","mode":"RW","persistent":{}}`
	}

	namePath, sizePath := volumePaths(*volume)
	if name.require("Enter a name, or a path on the agent.") && name.isEdited() {
		volume.Set(namePath, name.value())
	}
	switch {
	case sizePath == "" && size.value() != "":
		size.Error = "A path on the agent has no size."
	case volume.Has("persistent") && size.value() == "":
		size.Error = "Enter a size."
	case size.isEdited():
		size.setNumber(volume, sizePath)
	}

	mounted := volume
	switch {
	case !volume.Has("persistent"):
		mountPath.require("Enter a path in the container.")
		volume.Set("containerPath", mountPath.value())
	case mountPath.value() != "":
		mounted = mount
		mount.Set("containerPath", mountPath.value())
		mount.Set("hostPath", volume.Get("containerPath").Str)
	case hasImage && r.origin == newRow:
		// Without a mount, the container would write to its own file system and lose the data at its first restart.
		mountPath.Error = "Enter the directory in which the image keeps its data."
	default:
		*mount = ""
	}

	mode := "RW"
	if access.Text == readOnly {
		mode = "RO"
	}
	if isNewMount := mounted == mount && !mount.Has("mode"); isNewMount || access.isEdited() {
		mounted.Set("mode", mode)
	}
}

// arrangeVolumeColumns hides the column Access unless a row has a directory of the agent or a read-only volume.
func arrangeVolumeColumns(_ definition, p *part) {
	needsAccess := slices.ContainsFunc(p.Rows, func(r *row) bool {
		return path.IsAbs(r.Cells[0].Text) || r.Cells[3].Text == readOnly || r.Cells[3].before == readOnly
	})

	p.columns[3].IsHidden = !needsAccess
	if needsAccess {
		p.columns[0].Label, p.columns[1].Width = "Name or path", 1
	}
}
