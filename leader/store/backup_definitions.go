package store

import (
	"io"
	"maps"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// ReadDefinitionsWithin is like ReadBackupWithin for a restore into a running cluster, which keeps its own instances and
// history. The result omits the instances, and the versions of apps and pods that such a restore cannot deploy, because
// decoding them takes most of the time. Store.Restore rejects the result.
func ReadDefinitionsWithin(r io.Reader, limit int) (*Archive, error) {
	a, err := readArchive(r, limit)
	if err != nil {
		return nil, err
	}

	isDeployable := a.findDeployableVersions()
	maps.DeleteFunc(a.pairs, func(key string, _ []byte) bool {
		for _, dir := range []string{dirApps, dirPods} {
			if name, isVersion := strings.CutPrefix(key, dir); isVersion {
				spec, version, _ := strings.Cut(name, "/")
				return !isDeployable(spec, version)
			}
		}
		return strings.HasPrefix(key, dirInstances)
	})

	a.isPartial = true
	return a, a.removeDestructions()
}

// findDeployableVersions returns a function that reports whether a restore may need a version of a spec. Those are the current
// and the stable version, and any version of a spec with an unfinished release. Its arguments are the parts of the version's key.
func (a *Archive) findDeployableVersions() func(spec, version string) bool {
	needed := map[[2]string]bool{}
	needsAll := map[string]bool{}

	for key, raw := range a.pairs {
		dir, spec, _ := strings.Cut(key, "/")
		if dir == string(state.TableRelease) {
			needsAll[spec] = true
		}
		if dir+"/" != dirSpecs && dir != string(state.TableStable) {
			continue
		}

		row := loadedRow{key: key, raw: raw}
		row.decode()
		if row.err != nil { // The row may be split, and then only the load can read it.
			needsAll[spec] = true
			continue
		}

		switch value := row.write.Value.(type) {
		case core.Timestamp:
			needed[[2]string{spec, value.String()}] = true
		case *core.StableVersions:
			needed[[2]string{spec, value.Stable.String()}] = true
		}
	}
	return func(spec, version string) bool { return needsAll[spec] || needed[[2]string{spec, version}] }
}
