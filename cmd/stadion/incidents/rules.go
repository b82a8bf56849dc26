package incidents

import (
	"cmp"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
)

// Rule is a requirement that every row must meet.
type Rule string

// The rules. The package comment states the first five.
const (
	HarmIsShown       Rule = "rule 1"
	HarmlessIsQuiet   Rule = "rule 2"
	CauseIsTrue       Rule = "rule 3"
	HarmStaysReported Rule = "rule 4"
	ViewsAgree        Rule = "rule 5"
	// DetailIsShown requires the details that lead an operator to the cause, and a single message for a single cause.
	DetailIsShown Rule = "detail"
)

// The columns of the table.
const (
	columnList    = "list"
	columnWhy     = "why"
	columnUI      = "web UI"
	columnAlerts  = "alerts"
	columnCluster = "cluster"
	columnWait    = "waiting command"
)

// Finding is the first violation of a rule in one column.
type Finding struct {
	Rule     Rule
	Column   string
	Problem  string
	After    time.Duration // since the start
	Evidence string        // the output that violates the rule
}

func (f Finding) String() string {
	return fmt.Sprintf("%s, %s: %s (%s after the start)\n%s", f.Rule, f.Column, f.Problem, f.After.Round(time.Second), f.Evidence)
}

// require records a finding unless a condition holds.
func (p *play) require(holds bool, rule Rule, column, problem, evidence string) {
	isKnown := slices.ContainsFunc(p.findings, func(f Finding) bool { return f.Rule == rule && f.Column == column && f.Problem == problem })
	if !holds && !isKnown {
		p.findings = append(p.findings, Finding{rule, column, problem, time.Since(p.startedAt), strings.TrimSpace(evidence)})
	}
}

// views holds everything that describes the first app at one moment.
type views struct {
	list, why, cluster result
	listRows           []string // the line of each app in list
	// These fields hold HTML.
	appPage, listPage, clusterPage string
}

func (p *play) readViews() views {
	v := views{
		list:        p.run("", "list", p.group+"/"),
		why:         p.run("", "why", p.apps[0]),
		cluster:     p.run("", "cluster"),
		appPage:     p.world.Get("/ui/apps" + p.apps[0]),
		listPage:    p.world.Get("/ui/apps" + p.group),
		clusterPage: p.world.Get("/ui/cluster"),
	}
	for _, app := range p.apps {
		v.listRows = append(v.listRows, p.mustFind(v.list.output, `(?m)^`+app+` .*`))
	}
	return v
}

func (p *play) judgeViews() {
	due := p.appsDueAt(time.Now())
	v := p.readViews()
	if p.IsHarmless() {
		p.judgeHarmlessViews(v)
	} else if len(due) > 0 && !p.isRolledBack() {
		p.judgeHarmfulLists(v, due)
		if due[0] == p.apps[0] {
			p.hasJudgedHarm = true
			p.judgeHarmfulViews(v)
			p.judgeDetails(v)
		}
	}

	p.judgeClaimsInViews(p.claims(), v)
}

func (p *play) judgeClaimsInViews(claims []claim, v views) {
	diagnosis := find(v.appPage, `(?s)<section class="card answer.*?</section>`)
	notes := find(v.appPage, `(?s)<section class="card notes.*?</section>`)
	// Every release has a button for a rollback, so only its cause and its primary button are claims.
	release := findAll(v.appPage, `(?s)<div class="why">.*?</div>|<a class="button small main".*?</a>`)
	listed := findAll(v.listPage, `(?s)<li data-key="/ui/apps`+p.apps[0]+`".*?</li>`)

	p.judgeClaims(claims, columnList, v.list.output)
	p.judgeClaims(claims, columnWhy, v.why.output)
	p.judgeClaims(claims, columnUI, plainText(diagnosis+notes+release+listed+p.rowInListPage(v)))
}

// appsDueAt returns the apps that must not be green at the given time.
func (p *play) appsDueAt(at time.Time) []string {
	if !p.harmsVisitors() || at.Before(p.deadline) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.apps), func(app string) bool { return p.lacksEvidence(app, at) })
}

// isRolledBack reports whether a rollback has ended the harm.
func (p *play) isRolledBack() bool {
	release, _ := p.readApp()
	return p.Scope == NewVersion && release != p.script.Only.Release
}

// judgeHarmfulLists checks the first rule in the views that describe all apps.
func (p *play) judgeHarmfulLists(v views, due []string) {
	for _, app := range due {
		row := v.listRows[slices.Index(p.apps, app)]
		p.require(statusIn(row).Tone() != core.ToneGood, HarmIsShown, columnList, "the app is green", row)
	}
	p.require(!strings.Contains(v.clusterPage, allHealthy), HarmIsShown, columnUI, "the cluster's page is green", allHealthy)
}

// judgeHarmfulViews checks the first rule in the other views.
func (p *play) judgeHarmfulViews(v views) {
	p.require(statusIn(v.why.output).Tone() != core.ToneGood, HarmIsShown, columnWhy, "the app is green", v.why.output)

	title := p.titleOfAppPage(v)
	p.require(!isGreen(title), HarmIsShown, columnUI, "the app's page is green", plainText(title))
	p.require(!isGreen(p.rowInListPage(v)), HarmIsShown, columnUI, "the app is green in the list", plainText(p.rowInListPage(v)))

	if p.Scope == OneInstance {
		row := p.mustFind(v.appPage, `(?s)<tr data-key="`+regexp.QuoteMeta(instanceOf(p.victim))+`".*?</tr>`)
		p.require(!isGreen(row), HarmIsShown, columnUI, "the faulty instance is green", plainText(row))
	}

	// The command describes the installation, so it need not fail for the fault of an app.
	if p.Cause == Certificate || p.Cause == Gateways || p.Event == AgentIgnoresKills {
		p.require(v.cluster.code != 0, HarmIsShown, columnCluster, "the command succeeds", v.cluster.output)
	}
}

const (
	allHealthy     = "The cluster and all apps are healthy."
	cardOfProblems = `<section class="card attention`
)

// judgeHarmlessViews checks the second rule.
func (p *play) judgeHarmlessViews(v views) {
	const problem = "the app needs attention"
	p.require(!statusIn(v.listRows[0]).NeedsAttention(), HarmlessIsQuiet, columnList, problem, v.listRows[0])
	p.require(!statusIn(v.why.output).NeedsAttention(), HarmlessIsQuiet, columnWhy, problem, v.why.output)
	p.require(v.cluster.code == 0, HarmlessIsQuiet, columnCluster, "the command fails", v.cluster.output)

	warning := find(v.appPage, `<span class="status (bad|wait)( pill)?">.*`)
	p.require(warning == "", HarmlessIsQuiet, columnUI, "the app's page has a warning", plainText(warning))
	p.require(!strings.Contains(v.listPage, cardOfProblems), HarmlessIsQuiet, columnUI, problem, plainText(p.rowInListPage(v)))

	headline := plainText(p.mustFind(v.clusterPage, `(?s)<section class="card answer.*?</section>`))
	p.require(p.IsShared || strings.Contains(headline, allHealthy), HarmlessIsQuiet, columnUI, "the cluster's page has a warning", headline)

	if p.Usual.FailPercent > 1 {
		p.require(strings.Contains(v.listRows[0], "%"), DetailIsShown, columnList, "the share of errors is missing", v.listRows[0])
	}
}

var sinceWhen = regexp.MustCompile(`(?i)\b(since|began)\b`)

// judgeDetails checks that the views of an incident lead to its cause.
func (p *play) judgeDetails(v views) {
	why := v.why.output
	requireInWhy := func(text, problem string) {
		p.require(strings.Contains(why, text), DetailIsShown, columnWhy, problem, why)
	}

	switch {
	case p.Cause == Instance:
		requireInWhy(shortID(p.victim), "the faulty instance is not named")
	case p.Cause == Dependency:
		requireInWhy(p.db, "the change of the database is not listed")
	case p.Cause == Secret:
		requireInWhy("password", "the change of the secret is not listed")
	case p.Cause == Memory:
		requireInWhy("memory", "the memory limit is not named")
	case p.Cause == Certificate:
		requireInWhy("ertificate", "the certificate is not named")
	case p.Cause == Gateways:
		requireInWhy("gateway", "the gateways are not named")
	case p.Cause == Agent:
		requireInWhy(p.victim.Host, "the agent is not named")
	}
	if p.crashes() && !p.Fault.IsOutOfMemory {
		requireInWhy(CrashLine, "the log of the crash is missing")
	}

	if p.HarmedPercent > 0 {
		p.require(sinceWhen.MatchString(why), DetailIsShown, columnWhy, "the start of the degradation is missing", why)
		p.require(strings.Contains(v.listPage, cardOfProblems), DetailIsShown, columnUI, "the app does not need attention",
			plainText(p.rowInListPage(v)))
	}
	if p.failsRequests() {
		p.require(strings.Contains(v.listRows[0], "%"), DetailIsShown, columnList, "the share of errors is missing", v.listRows[0])
	}
}

// claim is a way in which the output names a cause or a remedy.
type claim struct {
	name    string
	pattern string
	isTrue  bool
}

// laterChange is the name of the claim that a change has preceded a problem that is in fact older.
const laterChange = "a change after the start"

// claims lists the statements that the third rule recognizes. Add a pattern when the product learns to name another cause.
func (p *play) claims() []claim {
	// A list of recent changes is a fact, but an old change is only shown as a suspect.
	areChangesRecent := p.warmUp() < 10*time.Minute
	hasReleased := strings.HasPrefix(string(p.Command), "deploy") || p.releases > 2
	mayHaveLostDatabase := p.Event == AgentDies || p.Event == AgentIsCutOff || p.CommandDelay > 0

	all := []claim{
		{"a rollback", `stadion (--server \S+ )?rollback|Roll back`, p.Cause == Release},
		{"the release", `began with (the release|v\d)|since the release`, p.Cause == Release},
		{"the last release", `env\.` + ReleaseVariable, hasReleased || areChangesRecent},
		{"an agent", `(?i)other agents|on another agent|elsewhere|agent (show|drain)`, p.Cause == Agent},
		{"the memory", `(?i)much memory|out of memory|mem=`, p.Cause == Memory},
		{"a secret", `(?i)\bsecret\b`, p.Cause == Secret},
		{"a certificate", `(?i)certificate`, p.Cause == Certificate},
		{"the database", `[^\n]` + p.db + `\b`, p.Cause == Dependency || areChangesRecent || mayHaveLostDatabase},
		{laterChange, `was suspended[^.]*(earlier|\(at the same time)`, p.CommandDelay == 0},
		{"another team's app", p.bystander, false},
	}

	// The instance of a crash is a fact. Otherwise, naming an instance blames it.
	if !p.crashes() && p.Cause != Agent && p.Cause != Release {
		for _, t := range p.tasks() {
			isFaulty := p.Scope == OneInstance && instanceOf(t) == instanceOf(p.victim)
			all = append(all, claim{"a healthy instance", `[Ii]nstances? ` + shortID(t), isFaulty})
		}
	}
	return all
}

// progressOfLaunch names an instance without blaming it.
var progressOfLaunch = regexp.MustCompile(`Instance \w+ has been starting`)

// judgeClaims checks the third rule.
func (p *play) judgeClaims(claims []claim, column, text string) {
	statements := progressOfLaunch.ReplaceAllString(text, "")
	for _, c := range claims {
		p.require(c.isTrue || find(statements, c.pattern) == "", CauseIsTrue, column, "it points to "+c.name, text)
	}
}

func (p *play) judgeAlertFired() {
	missing := p.appsWithoutAlert(p.world.Messages(p.group))
	p.require(!p.harmsVisitors() || len(missing) == 0, HarmIsShown, columnAlerts, "no alert has fired in time", strings.Join(missing, " "))
}

// appsWithoutAlert returns the apps that no message has named. An alert about the cluster is enough if the fault is the cluster's.
func (p *play) appsWithoutAlert(messages []Message) []string {
	hasFired := map[string]bool{}
	for _, m := range messages {
		for _, a := range m.Alerts {
			hasFired[a.Labels["app"]] = hasFired[a.Labels["app"]] || a.Status == "firing"
		}
	}

	isFaultOfCluster := p.Cause == Certificate || p.Cause == Gateways || p.Cause == Agent
	if isFaultOfCluster && hasFired[""] {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.apps), func(app string) bool { return hasFired[app] })
}

// judgeMessages checks all messages of the play.
func (p *play) judgeMessages() {
	messages := p.world.Messages(p.group)[p.oldNews:]
	text := describeMessages(messages)
	if p.LogsTranscript {
		p.t.Log(cmp.Or(text, "no messages"))
	}

	p.judgeClaims(p.claims(), columnAlerts, text)
	switch {
	case p.IsHarmless():
		p.require(!strings.Contains(text, ": firing "), HarmlessIsQuiet, columnAlerts, "an alert has fired", text)
	case p.harmsVisitors() && !p.isRolledBack():
		p.require(!strings.Contains(text, ": resolved "), HarmIsShown, columnAlerts, "an alert has resolved during the incident", text)
	}

	if len(p.apps) > 1 {
		p.require(len(messages) <= 1, DetailIsShown, columnAlerts, "one cause has sent several messages", text)
	}
}

// describeMessages returns a line for each alert in each message.
func describeMessages(messages []Message) string {
	var all strings.Builder
	for n, m := range messages {
		for _, a := range m.Alerts {
			fmt.Fprintf(&all, "message %d: %s %s %s: %s\n", n+1, a.Status, a.Labels["alertname"], a.Labels["app"], a.Annotations["summary"])
		}
	}
	return all.String()
}

var (
	mentionsErrors = regexp.MustCompile(`(failed|rejected) [1-9]`)
	admitsDoubt    = regexp.MustCompile(`(?i)not confirmed|unconfirmed|may still`)
)

// reportDelay is the longest time between two reports of a gateway about its traffic.
const reportDelay = 6 * time.Second

// judgeFirstCommand checks the commands that have run at the start.
func (p *play) judgeFirstCommand(results []result) {
	for _, r := range results {
		hasFailed := r.code != 0
		switch {
		case p.IsHarmless():
			p.require(!hasFailed, HarmlessIsQuiet, columnWait, "the command fails", r.String())
		case p.Cause == Release:
			// On a quiet site, the command can finish before any visitor is harmed, or with too little evidence, which it must mention.
			harm := len(p.errorsUntil(p.apps[0], r.endedAt.Add(-reportDelay)))
			mentionsDoubt := harm < p.convincingHarm() && mentionsErrors.MatchString(r.output)
			isHonest := p.Site == Quiet && (harm == 0 || mentionsDoubt)
			// The pipeline has declared that errors must not stop it, but it must learn of them.
			isTolerated := strings.Contains(string(p.Command), "--rollback=false") && mentionsErrors.MatchString(r.output)
			p.require(hasFailed || isHonest || isTolerated, HarmIsShown, columnWait, "the command reports success", r.String())
		case p.Cause == Agent:
			isHonest := admitsDoubt.MatchString(r.output) && strings.Contains(r.output, shortID(p.victim))
			p.require(hasFailed || isHonest, HarmIsShown, columnWait, "the command reports a stop that has not happened", r.String())
		}
	}
}

// judgeLastCommand runs a waiting command at the end of each row in which the app can still change.
func (p *play) judgeLastCommand() {
	switch {
	case p.IsHarmless() && (p.Command == "" || p.failsRequests()):
		p.judgeFirstCommand(p.runCommand("restart APP --yes"))
	case p.failsRequests() && p.Cause != Release:
		for _, r := range p.runCommand("scale APP +1 --yes") {
			p.judgeCommandDuringIncident(r)
		}
	}
}

// judgeCommandDuringIncident checks a command whose change has not caused the errors.
func (p *play) judgeCommandDuringIncident(r result) {
	p.require(r.code == 0, CauseIsTrue, columnWait, "the command fails for errors that were there before", r.String())
	p.require(mentionsErrors.MatchString(r.output), HarmIsShown, columnWait, "the command does not mention the errors", r.String())
}

func (p *play) titleOfAppPage(v views) string {
	return p.mustFind(v.appPage, `(?s)<h1>.*?<span class="status .*?</span>`)
}

func (p *play) rowInListPage(v views) string {
	return p.mustFind(v.listPage, `(?s)<tr data-key="`+p.apps[0]+`".*?</tr>`)
}

// mustFind is like find. It fails the test if nothing matches, because a rule would otherwise hold for an empty text.
func (p *play) mustFind(text, pattern string) string {
	found := find(text, pattern)
	if found == "" {
		p.t.Fatalf("cannot find %s in:\n%s", pattern, text)
	}
	return found
}

func find(text, pattern string) string { return regexp.MustCompile(pattern).FindString(text) }

func findAll(text, pattern string) string {
	return strings.Join(regexp.MustCompile(pattern).FindAllString(text, -1), " ")
}

// statusIn returns the status that follows the first ID at the start of a line.
func statusIn(text string) core.Status {
	fields := strings.Fields(find(text, `(?m)^/\S+ +\S+`))
	if len(fields) < 2 {
		return core.StatusRunning // An output without a status warns of nothing.
	}
	return core.Status(fields[1])
}

func isGreen(markup string) bool { return strings.Contains(markup, `class="status ok`) }

var tags = regexp.MustCompile(`<[^>]*>`)

func plainText(markup string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(strings.ReplaceAll(markup, "<wbr>", ""), " "))), " ")
}

// instanceOf returns the ID of a task's instance.
func instanceOf(t task) string {
	id, _, _ := strings.Cut(t.ID, "._app.")
	return id
}

func shortID(t task) string { return format.ShortID(core.InstanceID(instanceOf(t))) }
