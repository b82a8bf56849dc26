package interruptions

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// The rules, which the package comment explains.
const (
	ruleAtomicity = "atomicity"
	ruleTasks     = "tasks"
	ruleOrder     = "order"
	rulePipeline  = "pipeline"
	ruleExitCode  = "exit code"
	ruleOutput    = "output"
	rulePreview   = "preview"
	ruleAuditLog  = "audit log"
)

// The exit codes of the command line.
const (
	exitFailed      = 1
	exitUsage       = 2
	exitNotAllowed  = 4
	exitConflict    = 5
	exitNoServer    = 6
	exitInterrupted = 130
	exitKilled      = 128 + 9
)

type violation struct{ rule, text string }

// report records the first violation of a rule.
func (tr *trial) report(rule, format string, args ...any) {
	if !slices.ContainsFunc(tr.violations, func(v violation) bool { return v.rule == rule }) {
		tr.violations = append(tr.violations, violation{rule, fmt.Sprintf(format, args...)})
	}
}

// ownDifferences returns the members that differ between two states, without those of the second pipeline.
func (tr *trial) ownDifferences(a, b revisions) []string {
	return slices.DeleteFunc(a.differences(b), func(name string) bool { return tr.rivals[name] != "" })
}

func (tr *trial) isUnchanged() bool { return len(tr.ownDifferences(tr.atRest.members, tr.before)) == 0 }
func (tr *trial) isComplete() bool  { return len(tr.ownDifferences(tr.atRest.members, tr.result)) == 0 }

// judge applies all rules. It reads the group again, because a server may still spoil a result that was valid.
func (tr *trial) judge(t *testing.T) {
	tr.t = t
	previous := tr.atRest.members
	tr.atRest = tr.observe()
	if changed := tr.ownDifferences(previous, tr.atRest.members); len(changed) > 0 {
		tr.report(ruleAtomicity, "%v changed after the group was at rest as %s", changed, previous)
	}

	tr.checkResult()
	tr.checkOrder()
	tr.checkPipeline()
	tr.checkExitCode()
	tr.checkOutput()
	tr.checkAuditLog()
}

func (tr *trial) checkResult() {
	if tr.atRest.isDeploying {
		tr.report(ruleAtomicity, "a deployment does not finish")
	}
	if members := tr.atRest.members; !tr.isUnchanged() && !tr.isComplete() {
		tr.report(ruleAtomicity, "%v changed, but %v did not get their results", tr.ownDifferences(members, tr.before),
			tr.ownDifferences(members, tr.result))
	}
	if problem := tr.findWrongTasks(); problem != "" {
		tr.report(ruleTasks, "%s", problem)
	}
}

// findWrongTasks describes the first app whose tasks disagree with its definition, or returns "".
func (tr *trial) findWrongTasks() string {
	tasks := tr.cluster.readTasks(tr.t, tr.group)
	for _, name := range slices.DeleteFunc(slices.Clone(memberNames), isJob) {
		alive := slices.DeleteFunc(slices.Clone(tasks), func(t task) bool { return t.app != name || !t.isAlive })
		revision := tr.atRest.members[name]
		switch {
		case revision == "" && len(alive) == 0:
		case len(alive) != 1 || alive[0].revision != revision:
			return fmt.Sprintf("%s has the revision %q and the tasks %v", name, revision, alive)
		case revision == tr.before[name] && !slices.ContainsFunc(tr.tasksBefore, func(t task) bool { return t.id == alive[0].id }):
			return fmt.Sprintf("%s is unchanged, but its task was replaced", name)
		}
	}
	return ""
}

// clockTolerance allows for the rounding of timestamps.
const clockTolerance = 10 * time.Millisecond

// checkOrder compares the first evidence of each job's change with the time at which the apps had proven themselves.
func (tr *trial) checkOrder() {
	if tr.files == nil {
		return
	}

	tasks := tr.cluster.readTasks(tr.t, tr.group)
	for _, job := range slices.Sorted(maps.Keys(tr.changedAt)) {
		if !isJob(job) || tr.rivals[job] != "" {
			continue
		}

		changedAt := tr.changedAt[job]
		if edits := tr.cluster.readJobEdits(tr.t, tr.group, job); len(edits) > 0 && edits[0].At.Before(changedAt) {
			changedAt = edits[0].At
		}

		for _, app := range tr.files.differences(tr.before) {
			isProof := func(t task) bool {
				hasRun := t.app == app && t.revision == tr.files[app] && !t.runningAt.IsZero()
				return hasRun && changedAt.Sub(t.runningAt) >= healthyTime-clockTolerance
			}
			if !isJob(app) && tr.files[app] != "" && !slices.ContainsFunc(tasks, isProof) {
				tr.report(ruleOrder, "%s changed at %s, before %s had run for %s: %v", job, changedAt, app, healthyTime, tasks)
			}
		}
	}
}

// isRivalBlocked reports whether a running deployment has made a command of the second pipeline fail.
func (tr *trial) isRivalBlocked(cmd *command) bool {
	// During an older term, the pipeline runs the older build. Version 0.1.0 exits with 1 if a rename blocks a change.
	if tr.point.hasOlderTerm && cmd.code == exitFailed {
		return strings.Contains(cmd.output.String(), "The change would interrupt a release that replaces apps with new ones.")
	}
	return cmd.code == exitConflict
}

func (tr *trial) checkPipeline() {
	for _, cmd := range tr.rivalCommands {
		// A running deployment may block the second pipeline. The rule of atomicity then applies to its members.
		if cmd.code != 0 && !tr.isRivalBlocked(cmd) {
			tr.report(rulePipeline, "the second pipeline failed with exit code %d", cmd.code)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(tr.rivals)) {
		revision := tr.atRest.members[name]
		wasReplacedLater := !tr.wasAccepted && !tr.isUnchanged() && revision == tr.result[name] && tr.mayReplace(tr, name)
		if revision != tr.rivals[name] && !wasReplacedLater {
			tr.report(rulePipeline, "the second pipeline deployed %s as %q, but it is now %q", name, tr.rivals[name], revision)
		}
	}
}

func (tr *trial) checkExitCode() {
	var isValid bool
	switch code := tr.command.code; code {
	case 0:
		// The next step of a pipeline relies on the result.
		isValid = tr.exitCode == 0 && len(tr.ownDifferences(tr.atExit.members, tr.result)) == 0
	case exitFailed:
		// A release has also failed if the second pipeline has superseded one of its members.
		isValid = tr.isUnchanged() || !tr.isComplete() || len(tr.rivals) > 0
	case exitUsage, exitConflict:
		isValid = tr.isUnchanged()
	case exitNotAllowed:
		isValid = tr.point.revokesToken
	case exitNoServer:
		isValid = tr.point.fault == disconnect || tr.point.restartsServer()
	case exitInterrupted:
		isValid = tr.point.fault == ctrlC
	case exitKilled:
		isValid = tr.point.fault == kill
	}

	if !isValid {
		tr.report(ruleExitCode, "the command exited with %d when the group was %s", tr.command.code, tr.atExit.members)
	}
}

const memberList = `(/shop\d+/\w+(, | and )?)+`

var (
	// fatePattern matches a line such as "/shop001/report is replaced.".
	fatePattern = regexp.MustCompile(`/shop\d+/(\w+) is (created|replaced|deleted)\b`)
	// skippedPattern matches a statement such as "/shop001/report, /shop001/mail are not saved".
	skippedPattern = regexp.MustCompile(memberList + ` (is|are) not (saved|pruned)|The same applies to ` + memberList)
)

// claims lists the statements about a whole change, and the conditions under which they are true.
var claims = []struct {
	pattern *regexp.Regexp
	isTrue  func(tr *trial) bool
}{
	{regexp.MustCompile(`Nothing was changed|was not applied`), (*trial).isUnchanged},
	{regexp.MustCompile(`The jobs were not saved\.`), func(tr *trial) bool { return !tr.hasSavedJob() }},
	{regexp.MustCompile(`not saved yet|will be (saved|created|replaced|deleted)`), (*trial).isComplete},
	{regexp.MustCompile(`(operation|deployment|release) continues`), (*trial).isComplete},
	{regexp.MustCompile(`release is incomplete`), func(tr *trial) bool { return tr.exitCode != 0 || !tr.isComplete() }},
}

func (tr *trial) hasSavedJob() bool {
	return slices.ContainsFunc(tr.ownDifferences(tr.atRest.members, tr.before), func(name string) bool {
		return isJob(name) && tr.atRest.members[name] != ""
	})
}

func (tr *trial) checkOutput() {
	output := tr.command.output.String()
	for _, claim := range claims {
		if text := claim.pattern.FindString(output); text != "" && !claim.isTrue(tr) {
			tr.report(ruleOutput, "%q is false", text)
		}
	}

	changed := tr.ownDifferences(tr.atRest.members, tr.before)
	for _, statement := range skippedPattern.FindAllString(output, -1) {
		if slices.ContainsFunc(changed, func(name string) bool { return strings.Contains(statement, "/"+name) }) {
			tr.report(ruleOutput, "%q is false", statement)
		}
	}

	isReported := map[string]bool{}
	for _, match := range fatePattern.FindAllStringSubmatch(output, -1) {
		name := match[1]
		isReported[name] = true
		if !tr.hasMetFate(name, match[2]) {
			tr.report(ruleOutput, "%q is false", match[0])
		}
	}

	// This also keeps a change of the wording from disabling the rule.
	if tr.files == nil || tr.command.code != 0 {
		return
	}
	for _, name := range changed {
		if isJob(name) && !isReported[name] {
			tr.report(ruleOutput, "the command does not report the fate of %s", name)
		}
	}
}

// hasMetFate reports whether a member was created, replaced or deleted. The second pipeline may have changed it again since.
func (tr *trial) hasMetFate(name, fate string) bool {
	revision := tr.atRest.members[name]
	mayBeSuperseded := tr.rivals[name] != ""
	if mayBeSuperseded && !isJob(name) {
		return true
	}

	var edits []jobEdit
	if mayBeSuperseded {
		edits = tr.cluster.readJobEdits(tr.t, tr.group, name)
	}
	if fate == "deleted" {
		wasCreatedAgain := len(edits) > 0 && edits[len(edits)-1].At.After(tr.startedAt)
		return revision == "" || wasCreatedAgain
	}

	want := tr.files[name]
	return revision == want || slices.ContainsFunc(edits, func(e jobEdit) bool {
		return slices.ContainsFunc(e.Fields, func(f struct{ To string }) bool { return f.To == want })
	})
}

// readOwnAuditLog returns the records of the command's token, and those of the releases since its start that a new leader has logged.
func (tr *trial) readOwnAuditLog() []auditRecord {
	return slices.DeleteFunc(tr.cluster.readAuditLog(tr.t, tr.group), func(r auditRecord) bool {
		return r.Token != tr.tokenID && r.Release.Before(tr.startedAt)
	})
}

func (tr *trial) checkAuditLog() {
	isLogged := map[string]bool{}
	for _, record := range tr.readOwnAuditLog() {
		for _, change := range record.Changes {
			if name := path.Base(change.ID); tr.rivals[name] == "" {
				isLogged[name] = true
			}
		}
	}

	changed := tr.ownDifferences(tr.atRest.members, tr.before)
	if missing := slices.DeleteFunc(changed, func(name string) bool { return isLogged[name] }); len(missing) > 0 {
		tr.report(ruleAuditLog, "the changes of %v are not logged", missing)
	}

	// A release that fails was accepted nevertheless.
	if tr.isUnchanged() && tr.exitCode == 0 && len(isLogged) > 0 {
		tr.report(ruleAuditLog, "nothing has changed, but changes of %v are logged", slices.Sorted(maps.Keys(isLogged)))
	}
}

var (
	// memberPattern matches the ID of an app or job.
	memberPattern = regexp.MustCompile(`/shop\d+/(\w+)`)
	// morePattern matches the end of a list that is too long to name all members.
	morePattern = regexp.MustCompile(`and (\d+) more`)
)

// checkPreview runs the operation as a dry run. It must be called before run.
func (tr *trial) checkPreview(t *testing.T) {
	cmd := tr.cluster.mustRun(t, harness.Binary(t), slices.Concat(tr.args, []string{"--dry-run"})...)
	o, err := tr.cluster.observe(tr.group)
	harness.NoError(t, err)
	if o.isDeploying || !maps.Equal(o.members, tr.before) {
		tr.report(rulePreview, "the dry run has changed the group to %s", o.members)
	}

	var named []string
	for line := range strings.Lines(cmd.output.String()) {
		if strings.Contains(line, "would be unchanged") {
			continue
		}
		for _, match := range memberPattern.FindAllStringSubmatch(line, -1) {
			named = append(named, match[1])
		}
	}

	// The preview of a release assumes that it succeeds.
	target := tr.result
	if tr.files != nil {
		target = tr.files
	}
	named = slices.Compact(slices.Sorted(slices.Values(named)))
	unnamed := 0
	for _, match := range morePattern.FindAllStringSubmatch(cmd.output.String(), -1) {
		n, err := strconv.Atoi(match[1])
		harness.NoError(t, err)
		unnamed += n
	}

	want := target.differences(tr.before)
	isWrong := func(name string) bool { return !slices.Contains(want, name) }
	if slices.ContainsFunc(named, isWrong) || len(named)+unnamed < len(want) {
		tr.report(rulePreview, "the preview names %v instead of %v:\n%s", named, want, cmd)
	}
}
