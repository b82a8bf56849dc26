package interruptions

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

type object = map[string]any

// healthyTime is the time for which a new version must run before its release succeeds. It is the shortest that a policy can have.
const healthyTime = time.Second

// The revisions of the definitions. An app with the revision oversized fits on no agent.
const (
	original  = "original"
	released  = "released"
	oversized = "oversized"
	rival     = "rival" // from the second pipeline
)

// The kinds of members. Those of jobs are the names of their dialects in the API.
const (
	kindApp       = "app"
	kindMetronome = "metronome"
	kindChronos   = "chronos"
	kindWorkflow  = "workflow"
)

// kinds lists all apps and jobs that a group can have.
var kinds = map[string]string{
	"web": kindApp, "api": kindApp, "cache": kindApp, "cart": kindApp, "legacy": kindApp,
	"report": kindMetronome, "mail": kindMetronome, "cleanup": kindMetronome, "spare": kindMetronome,
	"backup": kindChronos, "stale": kindChronos,
	"nightly": kindWorkflow,
}

var memberNames = slices.Sorted(maps.Keys(kinds))

func isJob(name string) bool { return kinds[name] != kindApp }

// revisions maps the names of the members of a group or a directory to their revisions.
type revisions map[string]string

// with returns a copy of r in which the members of other have their revisions from other.
func (r revisions) with(other revisions) revisions {
	merged := maps.Clone(r)
	maps.Copy(merged, other)
	return merged
}

// differences returns the names of the members that are not the same in other.
func (r revisions) differences(other revisions) []string {
	return slices.DeleteFunc(slices.Clone(memberNames), func(name string) bool { return r[name] == other[name] })
}

func (r revisions) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(r)) {
		pairs = append(pairs, name+"="+r[name])
	}
	return "{" + strings.Join(pairs, " ") + "}"
}

var (
	firstCommit = revisions{
		"web": original, "api": original, "cache": original, "legacy": original,
		"report": original, "backup": original, "nightly": original, "cleanup": original, "spare": original, "stale": original,
	}
	// secondCommit changes, creates and omits both apps and jobs. It leaves one app unchanged.
	secondCommit = revisions{
		"web": released, "api": released, "cache": original, "cart": released,
		"report": released, "backup": released, "nightly": released, "mail": released,
	}
	brokenCommit = revisions{
		"web": oversized, "api": original, "cache": original,
		"report": released, "backup": released, "nightly": released, "mail": released,
	}

	// The second pipeline deploys one job that secondCommit changes, and two jobs and an app that it omits. One job is unchanged.
	rivalJobs = revisions{"report": rival, "cleanup": rival, "spare": original}
	rivalApps = revisions{"legacy": rival}
)

// operation is a command that the search interrupts.
type operation struct {
	name    string
	history []revisions // the commits that are deployed beforehand
	files   revisions   // the directory that the command deploys; nil for other commands
	// command is the command line, in which GROUP, DIR and VERSION represent the group, the files and the latest release.
	command  string
	exitCode int       // of the uninterrupted run
	result   revisions // of the uninterrupted run
	// mayReplace reports whether the operation may replace a member that the second pipeline has deployed before the server accepted
	// the operation. The result is then that of running one after the other.
	mayReplace func(tr *trial, name string) bool
	// isVariant limits the search to the points with at most a second pipeline, because another operation takes the same route.
	isVariant bool
}

var operations = []operation{
	{name: "deploy", history: []revisions{firstCommit}, files: secondCommit, result: secondCommit, mayReplace: mayDeployReplace,
		command: "deploy DIR --prune GROUP --yes --steady 1s"},
	{name: "delete", history: []revisions{firstCommit}, result: revisions{}, mayReplace: always,
		command: "delete GROUP --yes"},
	{name: "rollback", history: []revisions{firstCommit, secondCommit.with(prunedJobs)}, result: firstCommit, mayReplace: never,
		command: "rollback GROUP VERSION --yes --steady 1s"},

	// Without a rollback policy, the obsolete app is deleted in a later step, like the obsolete jobs.
	{name: "deploy-unprotected", history: []revisions{firstCommit}, files: secondCommit, result: secondCommit, mayReplace: mayDeployReplace,
		command: "deploy DIR --prune GROUP --yes --steady 1s --rollback=false", isVariant: true},
	{name: "deploy-failing", history: []revisions{firstCommit}, files: brokenCommit, result: firstCommit, mayReplace: never,
		command: "deploy DIR --prune GROUP --yes --steady 1s --rollback=timeout=3s", exitCode: 1, isVariant: true},
}

// prunedJobs holds the jobs that secondCommit omits.
var prunedJobs = revisions{"cleanup": original, "spare": original, "stale": original}

func always(*trial, string) bool { return true }
func never(*trial, string) bool  { return false }

// mayDeployReplace lets a release overwrite what its files define. It may prune only a definition that it could have seen.
func mayDeployReplace(tr *trial, name string) bool {
	isDefined := tr.files[name] != ""
	isUnchanged := tr.rivals[name] == tr.before[name]
	return isDefined || isUnchanged || tr.couldHaveSeen(name)
}

// definition returns the file of a member.
func definition(group, name, revision string) object {
	jobName := group + "." + name
	switch kinds[name] {
	case kindMetronome:
		job := object{"id": jobName, "description": revision, "run": object{"cmd": "true", "cpus": 0.01, "mem": 32, "disk": 0}}
		if name == "mail" {
			job["dependencies"] = []object{{"id": group + ".report"}}
		}
		return job
	case kindChronos:
		return object{"name": jobName, "description": revision, "command": "true", "schedule": "R/2099-01-01T00:00:00Z/P1D"}
	case kindWorkflow:
		return object{"id": jobName, "description": revision, "steps": []object{{"id": "first", "job": group + ".report"}}}
	}

	app := object{"id": "/" + group + "/" + name, "cmd": "exec sleep 100000", "cpus": 0.01, "mem": 16, "portDefinitions": []any{},
		"labels": object{revisionLabel: revision}}
	if revision == oversized {
		app["cpus"] = 1000
	}
	return app
}

// revisionLabel is the label of an app that holds its revision. Its tasks have the same label.
const revisionLabel = "REVISION"

// writeFiles writes one file for each member into a new directory, and returns that directory.
func writeFiles(t *testing.T, group string, members revisions) string {
	t.Helper()
	dir := t.TempDir()
	for name, revision := range members {
		writeJSON(t, filepath.Join(dir, name+".json"), definition(group, name, revision))
	}
	return dir
}

func writeJSON(t *testing.T, path string, value any) {
	t.Helper()
	data, err := json.Marshal(value)
	harness.NoError(t, err)
	harness.NoError(t, os.WriteFile(path, data, 0o600))
}
