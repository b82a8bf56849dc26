package store

import (
	"fmt"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// The keys and directories under the store's key prefix.
const (
	keySchema    = "schema"
	keySeq       = "seq"
	keyRedo      = "redo"
	keyFramework = "framework-id"
	keyRuntime   = "runtime-config"
	keyDefaults  = "defaults"

	dirSpecs     = "specs/"
	dirApps      = "apps/"
	dirPods      = "pods/"
	dirGroups    = "groups/"
	dirRoots     = "root/versions/"
	dirInstances = "instances/"
	dirFailures  = "failures/"
	dirHealth    = "health/"
	dirParts     = "parts/"
	dirRedo      = "redo/"

	dirEndedDeployments = "ended/deployments/"
	dirEndedInstances   = "ended/instances/"
	dirHistoryRecords   = "history-records/"
)

// reservedKeys lists the keys and directories that hold bookkeeping data rather than state rows.
var reservedKeys = []string{keySchema, keySeq, keyRedo, dirRedo, dirParts, "leader/", keyRuntime, keyDefaults, dirTakeover,
	dirInstallation}

// rootName is the key name of the root group, whose safe path is empty.
const rootName = "_"

func toKeyName(id core.PathID) string {
	if id == core.Root {
		return rootName
	}
	return id.SafePath()
}

func fromKeyName(s string) core.PathID {
	if s == rootName {
		return core.Root
	}
	return core.FromSafePath(s)
}

// instanceName converts an instance ID to <safe path>/<uuid>. A legacy ID keeps its marker and becomes <safe
// path>/marathon-<uuid>. Any other string is returned unchanged.
func instanceName(id string) string {
	i := strings.LastIndexByte(id, '.')
	if i < 0 {
		return id
	}

	spec, rest := id[:i], id[i+1:]
	if uuid, ok := strings.CutPrefix(rest, "instance-"); ok {
		return spec + "/" + uuid
	}
	if strings.HasPrefix(rest, "marathon-") {
		return spec + "/" + rest
	}
	return id
}

func instanceID(name string) string {
	i := strings.LastIndexByte(name, '/')
	if i < 0 {
		return name
	}

	spec, rest := name[:i], name[i+1:]
	if strings.HasPrefix(rest, "marathon-") {
		return spec + "." + rest
	}
	return spec + ".instance-" + rest
}

// versionName converts the row key <id>@<milliseconds> to <safe path>/<timestamp>.
func versionName(key string) (string, error) {
	i := strings.LastIndexByte(key, '@')
	if i < 0 {
		return "", fmt.Errorf("version key %q has no timestamp", key)
	}

	ms, err := strconv.ParseInt(key[i+1:], 10, 64)
	if err != nil {
		return "", fmt.Errorf("parse version key %q: %w", key, err)
	}
	return toKeyName(core.PathID(key[:i])) + "/" + core.Timestamp(ms).String(), nil
}

// isReserved reports whether a key is used for something other than a state row.
func isReserved(key string) bool {
	for _, r := range reservedKeys {
		isBelow := strings.HasSuffix(r, "/") && strings.HasPrefix(key, r)
		if key == r || isBelow {
			return true
		}
	}
	return false
}

// formatSeq returns the value of the seq key for a batch and a term.
func formatSeq(seq uint64, term int64) string { return fmt.Sprintf("%d %d", seq, term) }

// parseSeq returns the batch number in a value of the seq key. An empty value means batch 0.
func parseSeq(s string) (uint64, error) {
	if s == "" {
		return 0, nil
	}

	n, _, _ := strings.Cut(s, " ")
	seq, err := strconv.ParseUint(n, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("parse batch number %q: %w", s, err)
	}
	return seq, nil
}

// pathOfRun returns the path of the job run that is stored under a key, or "" if the key does not hold a run.
func pathOfRun(key string) core.PathID {
	if parts := strings.Split(key, "/"); len(parts) == 4 && parts[0] == string(state.TableRun) {
		return core.Dialect(parts[1]).Key(parts[2]).RunPath(parts[3])
	}
	return ""
}
