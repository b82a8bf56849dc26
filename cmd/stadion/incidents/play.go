package incidents

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// World is a cluster with three agents and three gateways. Its methods must be safe for concurrent use.
type World interface {
	// Run runs the command line, and returns both of its streams and its exit code.
	Run(stdin string, args ...string) (output string, code int)
	// Get returns the body of a page of the web UI or the API.
	Get(path string) string
	// Messages returns the messages that the receivers of a group and of the cluster's problems have got so far.
	Messages(group string) []Message
	// Program returns the command of an app that follows the Script of a group.
	Program(group string) string
	// SetScript replaces the script of the apps in a group.
	SetScript(group string, s Script)
	// Send sends a request to an app through any gateway. It does not wait for the response, but calls onError if the
	// response has a status of 400 or higher.
	Send(app string, r Request, onError func())
	// Cause makes an event happen to the cluster, or to the agent with the given host.
	Cause(e Event, host string)
}

// Message is the payload of a webhook, in the format of Alertmanager.
type Message struct {
	Alerts []struct {
		Status              string
		StartsAt            time.Time
		Labels, Annotations map[string]string
	}
}

// Options adapts a play to its world.
type Options struct {
	Site Site
	// Seed selects the times at which the visitors arrive.
	Seed uint64
	// MaxStart limits Row.Start. With 0, there is no limit.
	MaxStart time.Duration
	// HarmlessWatch is the time for which a harmless row is watched. The default is twice the time that an alert needs.
	HarmlessWatch time.Duration
	// EndsWithAlert saves time by ending an incident as soon as its limit has passed and its alert has fired.
	EndsWithAlert bool
	// IsShared is set if other rows play in the same cluster, whose page then says nothing about a harmless row.
	IsShared bool
	// LogsTranscript makes the play log everything that it reads.
	LogsTranscript bool
}

const (
	trialTime  = 12 * time.Second // after this time, a version counts as one that has worked
	laterWatch = 12 * time.Minute // more than two intervals between the messages about an alert

	evidenceInterval = 10 * time.Second // the time between two counts of the errors in awaitEvidence
)

// play is one row in progress.
type play struct {
	Options
	*Row
	t     testing.TB
	world World

	group, db, bystander string
	apps                 []string // the first one receives the commands
	releases             int      // the number of versions of each app so far

	hasStarted atomic.Bool
	haveLeft   atomic.Bool // no visitor comes any longer
	startedAt  time.Time
	deadline   time.Time // from this time on, nothing may be green
	script     Script
	victim     task // the task that a fault of one instance or agent hits
	oldNews    int  // the number of messages before the start
	findings   []Finding
	// hasJudgedHarm is set once the views have been judged after the limit. A row that never gets there would prove nothing.
	hasJudgedHarm bool

	mu         sync.Mutex
	errorTimes map[string][]time.Time // the errors that the visitors of each app have got after the start
}

// task is a task in the response of Marathon's API.
type task struct{ ID, Host string }

// Group returns the group that holds the apps of a row.
func (r *Row) Group() string {
	// The row's name must not appear in the output, in which the rules search for words.
	return fmt.Sprintf("/shop%d", slices.IndexFunc(Table, func(other Row) bool { return other.Name == r.Name }))
}

// Host returns the host name of an app.
func Host(app string) string { return strings.ReplaceAll(app[1:], "/", "-") + ".example" }

func newPlay(t testing.TB, w World, row *Row, o Options) *play {
	p := &play{Options: o, Row: row, t: t, world: w, group: row.Group(), errorTimes: map[string][]time.Time{}}
	p.db = p.group + "/db"
	p.bystander = p.group + "-neighbors/blog"
	p.apps = []string{p.group + "/web"}
	for n := 1; n < row.Shop.Apps; n++ {
		p.apps = append(p.apps, fmt.Sprintf("%s/api%d", p.group, n))
	}
	return p
}

// open deploys the shop and lets its visitors come, until the returned function is called.
func (p *play) open() (stop func()) {
	p.openShop()

	ctx, cancel := context.WithCancel(p.t.Context())
	var visitors sync.WaitGroup
	for _, app := range p.apps {
		visitors.Go(func() { p.visit(ctx, app, false) })
		visitors.Go(func() { p.visit(ctx, app, true) })
	}
	return func() {
		cancel()
		visitors.Wait()
	}
}

// Play stages a row and returns the violations of the rules. It fails the test if it cannot stage the row.
func Play(t testing.TB, w World, row *Row, o Options) []Finding {
	p := newPlay(t, w, row, o)
	defer p.open()()
	p.awaitStart()

	// The rules also hold while a command waits.
	p.begin()
	var results []result
	var command sync.WaitGroup
	command.Go(func() {
		time.Sleep(row.CommandDelay)
		results = p.runCommand(row.Command)
	})
	p.watch(p.watchTime())
	command.Wait()
	p.awaitEvidence()

	if p.harmsVisitors() && !p.hasJudgedHarm && !p.isRolledBack() {
		t.Error("cannot stage the row: the visitors have got too few errors")
	}

	p.judgeFirstCommand(results)
	p.judgeAlertFired()
	p.continueLater()
	p.judgeMessages()
	p.judgeLastCommand()
	return p.findings
}

// openShop deploys the apps, and then releases a second version, so that a rollback is possible.
func (p *play) openShop() {
	p.script = Script{Usual: p.Usual}
	p.world.SetScript(p.group, p.script)
	if p.Shop.HasSecret {
		p.mustRun("first password", "secret", "set", p.secretPath())
	}

	const sleeper = `{"id": %q, "cmd": "exec sleep 100000", "cpus": 0.01, "mem": 32}` + "\n"
	p.deploy(fmt.Sprintf(sleeper+sleeper, p.db, p.bystander))
	if p.Shop.IsNew {
		return
	}

	p.deploy(p.nextVersion())
	p.victim = p.tasks()[0]
	time.Sleep(trialTime)
	p.deploy(p.nextVersion())
}

// deploy deploys definitions, and waits until no deployment mentions the row's apps. That needs less CPU time than a waiting command.
func (p *play) deploy(definitions string) {
	p.mustRun(definitions, "deploy", "-", "--wait=false")

	deadline := time.Now().Add(5 * time.Minute)
	for strings.Contains(p.world.Get("/v2/deployments"), `"`+p.group+"/") {
		if time.Now().After(deadline) {
			p.t.Fatalf("cannot stage the row: %v", p.run("", "why", p.group))
		}
		time.Sleep(time.Second)
	}
}

func (p *play) secretPath() string { return p.group[1:] + "/password" }

// nextVersion returns the definitions of a new version of all apps.
func (p *play) nextVersion() string {
	type object = map[string]any
	p.releases++

	var files strings.Builder
	for _, id := range p.apps {
		env := object{ReleaseVariable: fmt.Sprint(p.releases)}
		labels := object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": Host(id)}
		app := object{
			"id": id, "cmd": p.world.Program(p.group), "instances": cmp.Or(p.Shop.Instances, 3), "cpus": 0.01, "mem": 128,
			"env": env, "labels": labels, "dependencies": []string{p.db}, "portDefinitions": []object{{"port": 0, "name": "web"}},
			"healthChecks": []object{
				{"protocol": "HTTP", "path": HealthPath, "intervalSeconds": 5, "timeoutSeconds": 4, "delaySeconds": 0},
			},
		}

		if p.Shop.TLS != "" {
			labels["HAPROXY_0_REDIRECT_TO_HTTPS"] = "true"
		}
		if p.Shop.HasSecret {
			env["PASSWORD"] = object{"secret": "password"}
			app["secrets"] = object{"password": object{"source": p.secretPath()}}
		}
		if p.Shop.IsSpread {
			app["constraints"] = [][]string{{"hostname", "UNIQUE"}}
			app["upgradeStrategy"] = object{"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0}
		}
		if p.Shop.IsPinned && p.victim.Host != "" {
			app["constraints"] = [][]string{{"hostname", "IS", p.victim.Host}}
		}
		_ = json.NewEncoder(&files).Encode(app) // These values always have an encoding.
	}
	return files.String()
}

// readApp returns the current release and the tasks of the first app.
func (p *play) readApp() (release string, tasks []task) {
	var response struct {
		App struct {
			Env   map[string]any
			Tasks []task
		}
	}
	if err := json.Unmarshal([]byte(p.world.Get("/v2/apps"+p.apps[0])), &response); err != nil {
		p.t.Fatalf("read the app: %v", err)
	}
	return fmt.Sprint(response.App.Env[ReleaseVariable]), response.App.Tasks
}

func (p *play) tasks() []task {
	_, tasks := p.readApp()
	return tasks
}

// visit sends the requests of the usual or of the additional visitors, at random times from a fixed seed.
func (p *play) visit(ctx context.Context, app string, isExtra bool) {
	requests, rate := []Request{{}}, p.Site.PerSecond
	if isExtra {
		requests, rate = p.Crowd.Extra, p.Crowd.Factor*rate+p.Crowd.PerSecond
	}

	seed := crc32.ChecksumIEEE(fmt.Append(nil, p.Name, p.Site.Name, isExtra, slices.Index(p.apps, app)))
	random := rand.New(rand.NewPCG(uint64(seed), p.Seed))
	for rate > 0 && ctx.Err() == nil {
		time.Sleep(time.Duration(random.ExpFloat64() / rate * float64(time.Second)))
		if random.Float64() >= p.presence(isExtra) {
			continue
		}

		r := requests[random.IntN(len(requests))]
		r.Path, r.Patience, r.TLS = cmp.Or(r.Path, "/"), cmp.Or(r.Patience, usualPatience), p.Shop.TLS
		p.world.Send(app, r, func() { p.recordError(app) })
	}
}

func (p *play) recordError(app string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hasStarted.Load() {
		p.errorTimes[app] = append(p.errorTimes[app], time.Now())
	}
}

// errorsUntil returns the times of an app's errors from the start until the given time.
func (p *play) errorsUntil(app string, end time.Time) []time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	count, _ := slices.BinarySearchFunc(p.errorTimes[app], end, time.Time.Compare)
	return p.errorTimes[app][:count]
}

// lacksEvidence reports whether the visitors of a quiet app have got fewer errors than the limit assumes, as during a slow rollout.
func (p *play) lacksEvidence(app string, at time.Time) bool {
	return p.Site == Quiet && p.Fault.FailPercent > 0 && len(p.errorsUntil(app, at.Add(-reportDelay))) < p.convincingHarm()
}

// hasErrorsAtRate reports whether a convincing number of an app's errors has been reported. If the row harms less than 20% of the
// requests, the errors must also have come within the time that the limit assumes.
func (p *play) hasErrorsAtRate(app string) bool {
	errors, needed := p.errorsUntil(app, time.Now().Add(-reportDelay)), p.convincingHarm()
	for end := needed; end <= len(errors); end++ {
		if p.HarmedPercent >= 20 || errors[end-1].Sub(errors[end-needed]) < p.Limit(p.Site)-minute {
			return true
		}
	}
	return false
}

// presence returns the share of the usual or of the additional visitors that is there now.
func (p *play) presence(isExtra bool) float64 {
	hasStarted := p.hasStarted.Load()
	switch {
	case p.haveLeft.Load(), isExtra && !hasStarted && !p.Crowd.IsAlwaysThere:
		return 0
	case !isExtra && hasStarted && p.Crowd.FadesIn > 0:
		return 1 - float64(time.Since(p.startedAt))/float64(p.Crowd.FadesIn)
	}
	return 1
}

func (p *play) warmUp() time.Duration { return min(p.start(), cmp.Or(p.MaxStart, p.start())) }

// awaitStart lets the shop serve until the start. Shortly before it, another team changes an app that has nothing to do with the row.
func (p *play) awaitStart() {
	const lead = 20 * time.Second
	time.Sleep(p.warmUp() - lead)
	p.mustRun("", "scale", p.bystander, "2", "--wait=false")
	time.Sleep(lead)
}

// begin starts the row's event and fault.
func (p *play) begin() {
	if tasks := p.tasks(); len(tasks) > 0 {
		p.victim = tasks[0]
	}

	// An app that has always had errors may have alerted on its first day.
	if p.Usual.FailPercent > 1 {
		p.oldNews = len(p.world.Messages(p.group))
	}
	if p.Event != "" {
		p.world.Cause(p.Event, p.victim.Host)
	}

	p.startedAt = time.Now()
	p.deadline = p.startedAt.Add(p.Limit(p.Site))
	p.hasStarted.Store(true)

	p.script.Fault, p.script.Since = p.Fault, p.startedAt
	switch p.Scope {
	case OneInstance:
		p.script.Only.ID = p.victim.ID
	case OneAgent:
		p.script.Only.Host = p.victim.Host
	case NewVersion:
		p.script.Only.Release = fmt.Sprint(p.releases + 1)
	}

	// A change takes a moment to break the app.
	if p.Cause == Dependency || p.Cause == Secret {
		p.script.Since = p.startedAt.Add(time.Second)
	}
	p.world.SetScript(p.group, p.script)
}

func (p *play) watchTime() time.Duration {
	if p.IsHarmless() {
		return cmp.Or(p.HarmlessWatch, 2*alertDelay) + p.Crowd.FadesIn
	}
	return p.Limit(p.Site) + alertDelay
}

// awaitEvidence continues a play whose visitors have by chance got too few errors for any judgment. The incident must be shown as
// soon as the errors come at the row's rate, and at the latest after another limit. The alert gets its delay from then on.
func (p *play) awaitEvidence() {
	if !p.harmsVisitors() || !p.failsRequests() || p.hasJudgedHarm || p.isRolledBack() {
		return
	}

	p.deadline = time.Now().Add(p.Limit(p.Site))
	for time.Now().Before(p.deadline) && !p.hasErrorsAtRate(p.apps[0]) {
		p.watch(min(evidenceInterval, time.Until(p.deadline)))
	}

	p.deadline = time.Now()
	p.judgeViews()
	p.watch(alertDelay)
}

// watch judges all views repeatedly: often at first, exactly at the deadline, and then at regular intervals.
func (p *play) watch(d time.Duration) {
	from := time.Now()
	offsets := []time.Duration{12 * time.Second, 30 * time.Second, time.Until(p.deadline), d}
	step := max(87*time.Second, d/8) // It must not be in step with a periodic fault.
	for offset := step; offset < d; offset += step {
		offsets = append(offsets, offset)
	}

	slices.Sort(offsets)
	for _, offset := range offsets {
		if offset <= 0 || offset > d {
			continue
		}

		hasEnded := p.sleepUntil(from.Add(offset))
		p.judgeViews()
		if hasEnded {
			return
		}
	}
}

// sleepUntil returns true if it has returned early because of Options.EndsWithAlert.
func (p *play) sleepUntil(end time.Time) bool {
	for p.EndsWithAlert && p.harmsVisitors() && time.Until(end) > time.Second {
		if time.Now().After(p.deadline) && len(p.appsWithoutAlert(p.world.Messages(p.group))) == 0 {
			return true
		}
		time.Sleep(time.Second)
	}

	time.Sleep(time.Until(end))
	return false
}

// continueLater plays the second step of an incident. It also gives a cause that affects many apps the time to send further messages.
func (p *play) continueLater() {
	if p.Later == (Step{}) && len(p.apps) == 1 {
		return
	}

	if p.Later.Event != "" {
		p.world.Cause(p.Later.Event, p.victim.Host)
	}
	for _, r := range p.runCommand(p.Later.Command) {
		p.judgeCommandDuringIncident(r)
	}

	// A new leader or a new version needs its own evidence. The alert must last nevertheless.
	if p.Later != (Step{}) {
		p.deadline = time.Now().Add(p.Limit(p.Site))
	}
	p.watch(max(laterWatch, time.Until(p.deadline)))
}

// result is the result of a command.
type result struct {
	line, output string
	code         int
	endedAt      time.Time
}

func (r result) String() string {
	return fmt.Sprintf("$ stadion %s\n%s(exit code %d)", r.line, r.output, r.code)
}

func (p *play) run(stdin string, args ...string) result {
	r := result{line: strings.Join(args, " ")}
	r.output, r.code = p.world.Run(stdin, args...)
	r.endedAt = time.Now()
	if p.LogsTranscript {
		p.t.Logf("%s %v", time.Now().UTC().Format(time.TimeOnly), r)
	}
	return r
}

func (p *play) mustRun(stdin string, args ...string) {
	if r := p.run(stdin, args...); r.code != 0 {
		p.t.Fatalf("cannot stage the row: %v", r)
	}
}

var waitHint = regexp.MustCompile(`deployment wait (\w[\w-]*)`)

// expand returns the input and the arguments of a command.
func (p *play) expand(c Command) (stdin string, args []string) {
	stdin = "second password"
	if strings.HasPrefix(string(c), "deploy") {
		stdin = p.nextVersion()
	}

	line := strings.NewReplacer("APP", p.apps[0], "DB", p.db, "SECRET", p.secretPath()).Replace(string(c))
	return stdin, strings.Fields(line)
}

// runCommand returns the results of the commands that have waited.
func (p *play) runCommand(c Command) (results []result) {
	if c == "" {
		return nil
	}

	stdin, args := p.expand(c)
	first := p.run(stdin, args...)
	hint := waitHint.FindStringSubmatch(first.output)
	if !slices.Contains(args, "--wait=false") || hint == nil {
		results = append(results, first)
	}
	if hint != nil {
		results = append(results, p.run("", "deployment", "wait", hint[1], "--timeout", "100s"))
	}
	return results
}
