package manual

import (
	"slices"
	"strings"
	"testing"
)

// questions lists what users ask, each with the sections that answer it.
var questions = [][2]string{
	{"How do I run a Docker container?", "containers containers#deploy-a-docker-image"},
	{"How do I pull an image from a private registry?", "containers#private-registries"},
	{"How do I give my app time to shut down gracefully?", "health-checks#graceful-shutdown health-checks#give-an-app-time-to-shut-down"},
	{"letsencrypt", "go-live#get-certificates-that-renew-themselves"},
	{"How long are logs kept?", "alerts#how-long-logs-and-history-are-kept"},
	{"How much memory does the server need?", "budgets budgets#how-much-memory-cpu-and-disk-a-server-needs"},
	{"How do I roll back a bad deployment?", "deployments deployments#roll-back"},
	{"Why is my app not starting?", "troubleshooting#find-out-why-an-app-does-not-start"},
	{"How do I back up the cluster?", "backup backup#take-a-backup"},
	{"How do I restore from a backup?", "backup backup#restore-a-backup"},
	{"How do I upgrade Stadion to a new version?", "maintenance maintenance#upgrade-the-servers"},
	{"How do I run a job every night?", "jobs#create-and-run-a-job examples#scheduled-job"},
	{"How do I get an HTTPS certificate for my app?", "load-balancing#serve-apps-with-https-certificates"},
	{"How do I pass a database password to my app?", "secrets secrets#give-an-app-a-password"},
	{"How do I scale an app automatically?", "autoscaling autoscaling#scale-an-app-automatically-by-its-usage"},
	{"How do I take a node down for maintenance?", "placement#drain-an-agent-for-maintenance"},
	{"How do I add a user?", "security#add-users maintenance#add-a-user-or-change-a-password"},
	{"How can I log in with Keycloak?", "single-sign-on#keycloak"},
	{"rollback to Marathon", "revert-to-marathon"},
	{"My server exits with code 112", "troubleshooting#a-server-exits"},
	{"Two of three servers are lost", "backup#lost-quorum"},
	{"How do I create a token for a pipeline?", "security#create-a-token-for-a-service-account pipelines#give-the-pipeline-credentials"},
	{"How do I move a database to Kubernetes?", "kubernetes-data kubernetes#move-the-databases"},
	{"503", "troubleshooting#an-app-runs-but-is-unreachable"},
	{"How do I migrate from Marathon?", "migrate-from-marathon"},
	{"How do I get a Slack message when something fails?", "alerts#alerts alerts#send-alerts-directly"},
	{"How do I see the logs of my app?", "alerts#read-the-logs-of-an-app-or-job"},
	{"How do I deploy from a CI pipeline?", "pipelines"},
	{"How do I do a canary release?", "deployments#try-a-version-with-canaries examples#canary-release"},
	{"How do I replace a dead server?", "maintenance#replace-or-remove-a-machine"},
	{"Which ports must be open in the firewall?", "production#open-the-ports-in-your-firewall"},
	{"How do I set environment variables?", "containers#set-environment-variables-and-arguments"},
	{"How do I keep data when my app restarts?", "volumes volumes#keep-data-in-a-persistent-volume"},
	{"How do I monitor Stadion with Prometheus?", "monitoring#collect-metrics-with-prometheus"},
	{"How do I uninstall it?", "installation#uninstall-the-package"},
	{"My deployment is stuck, what should I do?", "troubleshooting#a-deployment-is-stuck"},
	{"Why was my release rolled back?", "deployments#roll-back-automatically"},
	{"503", "load-balancing#errors-and-limits"},
	{"What happens to my data if an agent dies?", "volumes#recover-from-the-loss-of-an-agent"},
	{"How do I rotate a password that an app uses?", "secrets#restart-an-app-when-a-secret-changes"},
	{"config file", "variables#give-an-app-a-configuration-file"},
	{"How do I limit how much CPU a team can use?", "placement#limit-a-team-with-a-quota"},
}

func TestSearchAnswersQuestions(t *testing.T) {
	s := repositorySite(t)
	for _, question := range questions {
		results, _ := s.search(question[0])
		var got []string
		for _, result := range results[:min(len(results), 3)] {
			got = append(got, result.URL)
		}
		want := strings.Fields(question[1])
		if !slices.ContainsFunc(got, func(url string) bool { return slices.Contains(want, url) }) {
			t.Errorf("search(%q) starts with %q, want one of %q", question[0], got, want)
		}
	}
}

func TestSearchRanksExactNamesFirst(t *testing.T) {
	for query, want := range map[string]string{
		"task launch timeout":          "--task_launch_timeout",
		"http_port":                    "--http_port",
		"safe mode":                    "Safe mode",
		"restore deleted app":          "Restore a deleted app",
		"rollback to Marathon":         "Go back to Marathon",
		"what changed in this version": "Upgrade notes",
		"why":                          "stadion why",
	} {
		results, _ := repositorySite(t).search(query)
		if len(results) == 0 || results[0].Heading != want {
			t.Errorf("search(%q) = %v, want %q first", query, results[:min(len(results), 1)], want)
		}
	}
}
