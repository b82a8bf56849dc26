package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/compat"
)

// maxBatchAttempts is the number of failed requests after which an app is sent alone.
const maxBatchAttempts = 3

// Since 1.8, Marathon adds instances to its launch queue for one app at a time. A deployment repeats an addition that has waited
// for some seconds, and every repetition takes effect. One request for 1,200 instances has thus created 2,300, and over 6,000
// on an overloaded machine. The batches are therefore paced for as long as there is time.
const (
	// maxLaunching limits the instances of the apps that have been sent in batches and have no new task yet.
	maxLaunching = 150
	// launchTimeout is how long an app counts against maxLaunching, because it may never find an agent.
	launchTimeout = 20 * time.Second
	// lastBatchMargin is how long before Marathon's first reconciliation all remaining apps are sent.
	lastBatchMargin = 30 * time.Second
)

var errLaunching = errors.New("earlier changes are still being launched")

// isUrgent reports whether an item must precede the batches. An old version does the most damage on a volume, and groups decide
// the roles and dependencies of their apps.
func (p *revertPlan) isUrgent(it item) bool {
	if p.isInTheWay[it] {
		return true
	}
	if it.kind == kindGroup {
		_, isWanted := p.wantedGroups[it.id]
		return isWanted
	}

	isExclusive := func(spec core.RunSpec) bool { return spec != nil && mustRunOnce(spec) }
	return isExclusive(p.before[it]) || isExclusive(p.wanted[it])
}

// addDeletionsInTheWay finds the deleted items whose ID or service port an app needs, for example after a rename. Marathon would
// reject the whole batch of that app. The other deletions can follow the batches, for which there are only seconds.
func (p *revertPlan) addDeletionsInTheWay() {
	isPortWanted := map[int]bool{}
	for _, spec := range p.wanted {
		if app, isApp := spec.(*core.App); isApp {
			for _, port := range app.ServicePorts() {
				isPortWanted[port] = port != 0
			}
		}
	}

	for _, it := range p.changes {
		if !p.isDeleted(it) {
			continue
		}

		_, isWantedGroup := p.wantedGroups[it.id]
		app, isApp := p.before[it].(*core.App)
		holdsPort := isApp && slices.ContainsFunc(app.ServicePorts(), func(port int) bool { return isPortWanted[port] })
		holdsID := isWantedGroup || p.isWithinWantedApp(it.id)
		p.isInTheWay[it] = holdsPort || holdsID
	}
}

// isWithinWantedApp reports whether Stadion has an app with the given ID, or with the ID of a group that contained it.
func (p *revertPlan) isWithinWantedApp(id core.PathID) bool {
	for ; id != core.Root; id = id.Parent() {
		if p.wanted[item{kindApp, id}] != nil {
			return true
		}
	}
	return false
}

// addBatches groups the new and released stateless apps that may share a request. One request starts one deployment.
//
// A deployment handles one layer of dependencies at a time, and Marathon would meanwhile relaunch the old versions of the later
// layers. A degraded app may never finish its deployment, and would keep the healthy apps locked.
func (p *revertPlan) addBatches(v *state.View) {
	type class struct {
		layer      int
		isDegraded bool
	}

	layerOf := deployments.DependencyLayers(v)
	batches := map[class][]item{}
	for _, it := range p.changes {
		isReleased := p.before[it] == nil || p.isReconfigured(it)
		if it.kind == kindApp && isReleased && !p.isUrgent(it) {
			key := class{layerOf(it.id), p.isDegraded(it)}
			batches[key] = append(batches[key], it)
		}
	}

	// Marathon responds slowly while it deploys a large batch, so the small ones come first.
	p.batches = slices.SortedFunc(maps.Values(batches), func(a, b []item) int {
		return cmp.Or(len(a)-len(b), cmp.Compare(a[0].id, b[0].id))
	})
}

// batchWrite is a request for several apps that Marathon has accepted.
type batchWrite struct {
	apps          []item         // the apps for which it was the first attempt
	read, written core.Timestamp // versions of the root group
}

// reapplyBatch sends the apps of a batch that are pending and not locked, and adds those that must wait to obstacles.
// It leaves all other apps to reapplyEach.
func (c *converger) reapplyBatch(ctx context.Context, batch []item, m *marathonState, obstacles map[item]error) error {
	apps := slices.DeleteFunc(slices.Clone(batch), func(it item) bool {
		if !c.isPending(it) || c.attempts[it] >= maxBatchAttempts {
			return true
		}
		return m.deploymentOf(it.id) != nil || c.isOnlyScaled(it, c.plan.wanted[it])
	})

	admitted := c.countAdmitted(apps)
	for _, it := range apps[admitted:] {
		obstacles[it] = errLaunching
	}
	apps = apps[:admitted]

	if len(apps) < 2 {
		return c.reapplyEach(ctx, apps, m, obstacles)
	}

	err := c.putApps(ctx, apps)
	switch {
	case err == nil:
		return c.saveProgress(ctx)
	case isInvalid(err): // One invalid app must not delay all others.
		half := len(apps) / 2
		if err := c.reapplyBatch(ctx, apps[:half], m, obstacles); err != nil {
			return err
		}
		return c.reapplyBatch(ctx, apps[half:], m, obstacles)
	}

	for _, it := range apps {
		c.attempts[it]++
		obstacles[it] = err
	}
	return nil
}

// countAdmitted returns how many of the first apps can be sent now. The last of them may exceed maxLaunching, so that an app of
// any size gets its turn.
func (c *converger) countAdmitted(apps []item) int {
	// The reconciliation relaunches the old version of every app that has not been sent, which is worse than surplus instances.
	isOutOfTime := time.Until(c.reconcilesAt) < lastBatchMargin
	if isOutOfTime || c.record.Version.Before(core.Compat1_8) {
		return len(apps)
	}

	instances := 0
	for it := range c.launching {
		instances += c.plan.wanted[it].InstanceCount()
	}
	if instances > maxLaunching/2 { // Filling every small gap would use up Marathon's limit on deployments.
		return 0
	}

	for n, it := range apps {
		if instances >= maxLaunching {
			return n
		}
		instances += c.plan.wanted[it].InstanceCount()
	}
	return len(apps)
}

// updateLaunching forgets the apps whose additions to the launch queue Marathon has processed.
func (c *converger) updateLaunching(m *marathonState) {
	maps.DeleteFunc(c.launching, func(it item, sentAt time.Time) bool {
		if m.specs[it] == nil || m.deploymentOf(it.id) == nil || time.Since(sentAt) >= launchTimeout {
			return true
		}
		launched, _, outdated := c.countInstances(it, m.specs[it])
		return launched > outdated
	})
}

// reapplyRejected sends all rejected apps in one request, because apps that have swapped their service ports are valid only
// together. If that fails too, their individual errors remain.
func (c *converger) reapplyRejected(ctx context.Context) {
	var apps []item
	for it, failure := range c.failures {
		if it.kind == kindApp && c.plan.wanted[it] != nil && isRefusal(failure) {
			apps = append(apps, it)
		}
	}

	if len(apps) > 1 && !c.hasTriedTogether {
		c.hasTriedTogether = true
		_ = c.putApps(ctx, apps)
	}
}

// putApps sends and settles those of the apps that have not changed in Marathon. Like reapplySpec, it reads them immediately
// before an unforced write.
func (c *converger) putApps(ctx context.Context, apps []item) error {
	versions, err := c.readTreeVersions(ctx, "/v2/groups")
	if err != nil {
		return err
	}

	var untouched []item
	var body []json.RawMessage
	for _, it := range apps {
		var current *marathonSpec
		if version, exists := versions[it.id]; exists {
			current = &marathonSpec{version: version}
		}
		if c.isUntouched(it, current) {
			untouched = append(untouched, it)
			body = append(body, compat.Definition(c.plan.wanted[it], c.record.Version))
		}
	}
	if len(body) == 0 {
		return nil
	}

	var written struct{ Version core.Timestamp }
	if err := c.marathon.Do(ctx, http.MethodPut, "/v2/apps?partialUpdate=false", body, &written); err != nil {
		return err
	}

	for _, it := range untouched {
		c.settle(it)
		c.launching[it] = time.Now()
	}

	// A failed attempt can leave a version behind, which would look like a user's change.
	firsts := slices.DeleteFunc(untouched, func(it item) bool { return c.attempts[it] > 0 })
	c.unchecked = append(c.unchecked, batchWrite{apps: firsts, read: versions[core.Root], written: written.Version})
	return nil
}

// readTreeVersions reads the root group at a path of Marathon's API, and returns its version and the versions of all apps.
// That is much faster than a list of apps, for which Marathon collects the health of every task.
func (c *converger) readTreeVersions(ctx context.Context, path string) (map[core.PathID]core.Timestamp, error) {
	var root marathonGroup
	if err := getWithRetries(ctx, c.marathon, path+"?embed=group.groups&embed=group.apps", &root); err != nil {
		return nil, err
	}

	versions := map[core.PathID]core.Timestamp{core.Root: root.Version}
	for groups := []marathonGroup{root}; len(groups) > 0; groups = append(groups[1:], groups[0].Groups...) {
		for _, app := range groups[0].Apps {
			versions[app.ID] = app.Version
		}
	}
	return versions, nil
}

// checkBatchWrites records a failure for each app whose history shows that a batch has replaced a user's change.
func (c *converger) checkBatchWrites(ctx context.Context) {
	for _, w := range c.unchecked {
		for _, it := range w.apps {
			for _, version := range c.listVersions(ctx, it) {
				if c.precedesWrite(ctx, version, w) && !c.isWantedVersion(ctx, it, version, c.plan.wanted[it]) {
					c.failures[it] = newOverwriteError(it, version)
				}
			}
		}
	}
	c.unchecked = nil
}

// precedesWrite reports whether Marathon stored a version between the read and the write of a batch.
func (c *converger) precedesWrite(ctx context.Context, version core.Timestamp, w batchWrite) bool {
	if version <= w.written {
		return version > w.read && version < w.written
	}

	// Marathon assigns the version before it parses a request, so a small request with a later version can overtake the batch.
	// The tree of that version then still has apps from the takeover.
	versions, err := c.readTreeVersions(ctx, "/v2/groups/versions/"+version.String())
	hasBatch := slices.ContainsFunc(w.apps, func(it item) bool { return versions[it.id] == w.written })
	hasOldApp := slices.ContainsFunc(w.apps, func(it item) bool { return versions[it.id] < w.written })
	return err == nil && hasOldApp && !hasBatch
}

// newOverwriteError reports that the revert has replaced a version that a user had just stored.
func newOverwriteError(it item, version core.Timestamp) error {
	return conflictError{fmt.Errorf("version %s arrived just before the revert's change, which has replaced it; "+
		`to restore it, send {"version":"%[1]s"} to PUT %s`, version, it.path())}
}
