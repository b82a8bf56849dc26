package interruptions

// This file tests releases that are open while the servers are upgraded or rolled back.

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// requireOlderBuild returns the path of the older build, and lets the test run beside the others that need it.
func requireOlderBuild(t *testing.T) string {
	if *olderBinary == "" {
		t.Skip("this test needs an older build; pass it with -interruptions.from")
	}
	t.Parallel()
	return *olderBinary
}

// openRelease deploys firstCommit into a new group, and starts the release of secondCommit with the given flags.
func (c *cluster) openRelease(binary string, flags ...string) (group string) {
	c.t.Helper()
	group = c.newGroup()
	c.deployCommit(c.t, binary, group, firstCommit)
	c.mustRun(c.t, binary, append([]string{"deploy", writeFiles(c.t, group, secondCommit), "--yes"}, flags...)...)
	return group
}

func (c *cluster) awaitMembers(group string, want revisions) {
	c.t.Helper()
	harness.Await(c.t, *patience, group+" is at rest as "+want.String(), func() (bool, string) {
		o, err := c.observe(group)
		return err == nil && !o.isDeploying && maps.Equal(o.members, want), fmt.Sprint(o.members, err)
	})
}

// trialTime is how long a server waits before it trusts a version without a rollback policy.
const trialTime = 10 * time.Second

// expectJobsToWait fails if a job of the groups changes within the longest time after which a server could save it.
func (c *cluster) expectJobsToWait(groups ...string) {
	c.t.Helper()
	time.Sleep(trialTime + quietTime)
	for _, group := range groups {
		o, err := c.observe(group)
		harness.NoError(c.t, err)
		if changed := o.members.differences(firstCommit); slices.ContainsFunc(changed, isJob) {
			c.t.Fatalf("jobs of %s have changed before the promotion of its apps: %s", group, o.members)
		}
	}
}

var canaryFlags = []string{"--canary", "1", "--steady", "1s"}

// TestUpgradeFinishesOpenReleases upgrades a server whose releases have pending jobs.
func TestUpgradeFinishesOpenReleases(t *testing.T) {
	older, current := requireOlderBuild(t), harness.Binary(t)
	c := startCluster(t, older, "--simulated")
	promoted := c.openRelease(older, canaryFlags...)
	rolledBack := c.openRelease(older, canaryFlags...)
	edited := c.openRelease(older, canaryFlags...)
	rolling := c.openRelease(older, "--steady", "20s", "--wait=false")

	c.node.Process().Stop()
	upgradedAt := time.Now()
	c.replaceServer(t, current)
	c.expectJobsToWait(promoted, rolledBack, edited)

	// The command lines are upgraded last.
	c.mustRun(t, older, "promote", "/"+promoted)
	c.mustRun(t, current, "rollback", "/"+rolledBack, "--yes", "--steady", "1s")
	c.mustRun(t, current, "deploy", writeFiles(t, edited, revisions{"report": rival}))
	c.mustRun(t, current, "promote", "/"+edited)

	finished := firstCommit.with(secondCommit)
	c.awaitMembers(promoted, finished)
	c.awaitMembers(rolling, finished)
	c.awaitMembers(edited, finished.with(revisions{"report": rival}))
	c.awaitMembers(rolledBack, firstCommit)
	if savedAt := c.readJobEdits(t, rolling, "report")[0].At; savedAt.Before(upgradedAt) {
		t.Errorf("the rolling release was not open during the upgrade, because its job was saved at %s", savedAt)
	}

	c.deployCommit(t, older, rolledBack, secondCommit)
	c.awaitMembers(rolledBack, secondCommit)
}

// TestServerRollbackSavesNoJobEarly rolls a server back while releases wait for their promotions, and upgrades it again.
func TestServerRollbackSavesNoJobEarly(t *testing.T) {
	older, current := requireOlderBuild(t), harness.Binary(t)
	c := startCluster(t, current, "--simulated")
	promotedEarly := c.openRelease(current, canaryFlags...)
	promotedLate := c.openRelease(current, canaryFlags...)
	rolledBack := c.openRelease(current, canaryFlags...)

	c.replaceServer(t, older)
	c.expectJobsToWait(promotedEarly, promotedLate, rolledBack)
	c.mustRun(t, older, "promote", "/"+promotedEarly)
	c.mustRun(t, older, "rollback", "/"+rolledBack, "--yes", "--steady", "1s")

	c.replaceServer(t, current)
	c.expectJobsToWait(promotedLate, rolledBack)
	c.mustRun(t, current, "promote", "/"+promotedLate)

	c.awaitMembers(promotedEarly, firstCommit.with(secondCommit))
	c.awaitMembers(promotedLate, firstCommit.with(secondCommit))
	c.awaitMembers(rolledBack, firstCommit)
}

// database is an app with persistent volumes and real processes. Its revision "released" exits while a file exists.
type database struct {
	*cluster
	group, trigger string
}

func (c *cluster) startDatabase() database {
	d := database{cluster: c, group: c.newGroup(), trigger: filepath.Join(c.t.TempDir(), "broken")}
	c.mustRun(c.t, harness.Binary(c.t), "deploy", d.writeFiles(original), "--steady", "1s")
	return d
}

// writeFiles writes the database and a job, and returns their directory.
func (d database) writeFiles(revision string) string {
	app := definition(d.group, "cache", revision)
	maps.Copy(app, object{"instances": 2, "backoffSeconds": 1, "backoffFactor": 1, "container": object{"type": "MESOS",
		"volumes": []object{{"containerPath": "data", "mode": "RW", "persistent": object{"size": 16}}}}})
	if revision == released {
		app["cmd"] = fmt.Sprintf("until test -e %s; do sleep 0.2; done; exit 1", d.trigger)
	}

	dir := writeFiles(d.t, d.group, revisions{"report": revision})
	writeJSON(d.t, filepath.Join(dir, "cache.json"), app)
	return dir
}

func (d database) breakRelease() { harness.NoError(d.t, os.WriteFile(d.trigger, nil, 0o600)) }

// countReleasedTasks returns how often the released revision has started. It fails the test if a volume has returned to the original
// revision, or if the job was saved.
func (d database) countReleasedTasks() (count int) {
	d.t.Helper()
	isUpgraded := map[string]bool{}
	for _, task := range d.readTasks(d.t, d.group) {
		if task.runningAt.IsZero() {
			continue
		}

		// An instance keeps its volume, and its tasks differ only in the last part of their IDs.
		instance := task.id[:strings.LastIndex(task.id, ".")]
		if task.revision == released {
			isUpgraded[instance] = true
			count++
		} else if isUpgraded[instance] {
			d.t.Fatalf("the task %s has started the older revision on the data of the newer one", task.id)
		}
	}

	revision, err := d.readJobRevision(d.group, "report")
	harness.NoError(d.t, err)
	if revision != original {
		d.t.Fatalf("the job of %s has the revision %q, although its app has never succeeded", d.group, revision)
	}
	return count
}

// awaitCrashes waits for more crashes of each database than any default policy tolerates.
func awaitCrashes(t *testing.T, databases ...database) {
	t.Helper()
	const crashes = 6
	for _, d := range databases {
		want := d.countReleasedTasks() + crashes
		harness.Await(t, commandTimeout, "the released revision of "+d.group+" keeps starting", func() (bool, string) {
			count := d.countReleasedTasks()
			return count >= want, fmt.Sprint(count, " of ", want, " tasks")
		})
	}
}

// TestServerRollbackKeepsDatabaseVersion rolls a server back after one release of a database has failed, and before another one fails.
func TestServerRollbackKeepsDatabaseVersion(t *testing.T) {
	older, current := requireOlderBuild(t), harness.Binary(t)
	c := startCluster(t, current)
	failed, open := c.startDatabase(), c.startDatabase()

	failed.breakRelease()
	if cmd := c.run(t, current, "deploy", failed.writeFiles(released)); cmd.code != exitFailed {
		t.Fatalf("the broken release did not fail:\n%s", cmd)
	}

	c.mustRun(t, current, "deploy", open.writeFiles(released), "--steady", "10m", "--wait=false")
	harness.Await(t, commandTimeout, "the open release has started", func() (bool, string) {
		return open.countReleasedTasks() > 0, "no task"
	})

	// Only the older server may see this release fail.
	c.node.Process().Stop()
	open.breakRelease()
	c.replaceServer(t, older)
	awaitCrashes(t, failed, open)

	c.replaceServer(t, current)
	awaitCrashes(t, failed, open)
}
