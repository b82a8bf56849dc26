package manual

import (
	"regexp"
	"slices"
	"strings"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/english"
)

var separators = regexp.MustCompile(`[^\pL\pN]+`)

// compounds joins the terms that are written both as two words and as one.
var compounds = strings.NewReplacer(" roll back ", " rollback ", " rolled back ", " rollback ", " roll out ", " rollout ",
	" back up ", " backup ", " set up ", " setup ", " shut down ", " shutdown ", " take over ", " takeover ",
	" fail over ", " failover ", " log in ", " login ", " sign in ", " login ", " log out ", " logout ",
	" time zone ", " timezone ", " time out ", " timeout ", " time limit ", " timeout ")

// stopWords are the words of a question that do not describe its topic.
var stopWords = strings.Fields(`a about after all an and another any anyone are as at be been but by can could did do does doesn don enable
	for from get gets give go got had has have how i if in inside into is isn it its just let make me must my no not of on one onto or
	other our out s should so some someone something stadion t than that the their them then there these they this to up us use
	using want was way we were what when where whether which while why will with without won would you your`)

// synonyms holds groups of words that readers and the manual use for the same concept. A word may be in several groups.
var synonyms = []string{
	"app application service program", "agent node machine host", "server machine", "instance replica task",
	"container docker image", "kubernetes k8s", "ui dashboard browser", "cli command", "team tenant group",
	"deploy release rollout ship", "upgrade update", "rollback undo revert", "migrate move switch takeover",
	"delete remove uninstall destroy", "stop cancel abort kill", "pause suspend disable", "create add", "install setup",
	"change edit modify", "configure setting flag option", "see view show read list", "find discovery lookup",
	"keep kept retention retain", "preview dry diff", "validate lint", "restore recover", "rotate renew",
	"crash fail failure die exit", "dead lost loss unreachable down", "stuck hang stalled pending waiting",
	"debug troubleshoot diagnose", "failover leadership leader", "drain maintenance reboot", "autoscale scale",
	"alert notify notification", "mail email", "slack chat", "monitor metrics", "log output stdout", "audit history",
	"schedule cron periodic nightly night daily hourly", "job batch", "pipeline ci jenkins gitlab", "order dependency",
	"password secret credential", "permission access rbac authorization", "login authentication sso oidc", "user account",
	"tls ssl https certificate encrypt", "limit restrict quota cap", "memory ram mem oom", "cpu cpus cores", "env environment",
	"volume storage persistent disk", "gateway proxy ingress balancer", "route expose publish", "domain hostname host vhost",
	"shell exec ssh", "constraint pin affinity placement", "zone rack datacenter", "sidecar pod", "every each",
}

// normalize converts s to lower case and replaces punctuation with spaces, so that "http port" finds "--http_port".
func normalize(s string) string {
	return strings.TrimSpace(compounds.Replace(separators.ReplaceAllString(" "+strings.ToLower(s)+" ", " ")))
}

// keywords returns the normalized words of s without the stop words.
func keywords(s string) []string {
	return slices.DeleteFunc(strings.Fields(normalize(s)), func(word string) bool { return slices.Contains(stopWords, word) })
}

// stem removes the ending of a lowercase word, so that "deploying" finds "deployments".
func stem(word string) string {
	env := snowballstem.NewEnv(word)
	english.Stem(env)
	return env.Current()
}
