package migration

import (
	"fmt"
	"net/http"
	"strings"

	"stadion/compat-tests/harness"
)

const retireCommand = "stadion takeover retire"

// retirementSteps lists the steps that a failure undoes.
var retirementSteps = []string{"Saving the plan", "Blocking a revert", "Preventing Marathon's restart", "Stopping Marathon",
	"Giving Marathon's addresses to the server", "Restarting the server"}

// retire retires every Marathon. On the first machine, it first makes the command fail, and then kills it after each step.
func (s *site) retire() {
	// Marathon could not take this app back.
	file := object{"container": object{"type": "MESOS", "volumes": []any{object{"containerPath": "app.conf", "content": "blue"}}}}
	s.api.Must(http.MethodPost, "/v2/apps", sleeper("/file", 0, file))

	first := s.machines[0]
	first.ExpectFailure(retireCommand, "nothing has been changed")
	s.expectMarathonRestored(first)

	s.failRetirement(first)
	if *runsAllInstallations {
		s.withdrawRetirements(first)
	}
	s.interruptRetirement(first)

	for _, m := range s.machines {
		s.expectPhrases(m.Run("echo yes | "+retireCommand), "Marathon is retired on this machine")
	}
	if *runsAllInstallations {
		first.Reboot()
	}

	for _, m := range s.machines {
		s.expectMarathonRetired(m)
	}
	first.Run("! stadion cluster | grep 'retirement has not finished'")
	first.ExpectFailure("stadion takeover revert --yes --force", "cannot be reverted")
	s.awaitRevertWarning(false)
}

// failRetirement hides Marathon's addresses from the server, which then cannot start.
func (s *site) failRetirement(m *harness.SystemdMachine) {
	const dropIn = "/etc/systemd/system/stadion.service.d/fault.conf"
	m.Run(`printf '[Service]\nInaccessiblePaths=-/etc/stadion/marathon-addresses.json\n' >` + dropIn + "; systemctl daemon-reload")
	output := m.Run("! " + retireCommand + " --yes")
	m.Run("rm " + dropIn + "; systemctl daemon-reload")

	s.expectPhrases(output, "the way back ends", "marathon-addresses.json: permission denied", "The previous state has been restored")
	s.expectMarathonRestored(m)
	s.awaitRevertWarning(true)
}

// killRetirement kills the command after a number of steps, and checks the title of the last step.
func (s *site) killRetirement(m *harness.SystemdMachine, answer string, steps int, title string) {
	s.Helper()
	command := fmt.Sprintf("echo %s | STADION_FAILPOINT='after a step:%d' %s", answer, steps, retireCommand)
	m.ExpectFailure(command, title+" ...\nkilled after a step")
}

// withdrawRetirements restores Marathon after a kill at each step, and after a kill at each step of the restoration.
func (s *site) withdrawRetirements(m *harness.SystemdMachine) {
	for n, title := range retirementSteps {
		s.killRetirement(m, "yes", n+1, title)
		if n == len(retirementSteps)-1 {
			m.ExpectFailure("stadion takeover revert --dry_run", "retirement has begun")
			s.killRetirement(m, "no", 1, "Restoring the server")
			s.killRetirement(m, "no", 2, "Restoring Marathon")
			s.killRetirement(m, "no", 3, "Permitting a revert")
		}

		m.ExpectFailure("echo no | "+retireCommand, "The previous state has been restored")
		s.expectMarathonRestored(m)
	}
}

// interruptRetirement lets each run get one step further than the one before.
func (s *site) interruptRetirement(m *harness.SystemdMachine) {
	for n, title := range retirementSteps {
		s.killRetirement(m, "yes", n+1, title)
	}
	s.killRetirement(m, "yes", len(retirementSteps)+1, "Verifying that clients are served")
	m.ExpectFailure("stadion cluster", "retirement has not finished")

	// Later runs begin with the verification, and no answer restores Marathon.
	s.killRetirement(m, "no", 2, "Disabling Marathon")
	s.killRetirement(m, "no", 3, "Ending the way back")
}

// marathonURLs returns the addresses of the Marathon on a machine.
func (s *site) marathonURLs(m *harness.SystemdMachine) []string {
	urls := []string{strings.Replace(s.row.url, "HOST", m.Host, 1)}
	switch {
	case strings.HasPrefix(s.row.name, "dcos"):
		return []string{"http://" + m.Host + ":8080", "http://127.0.0.1:8080"} // Admin Router uses the second address.
	case s.row.name == "debian":
		return append(urls, "https://"+m.Host+":443")
	case s.row.name == "docker":
		return append(urls, "http://"+m.Host+":8080")
	}
	return urls
}

// expectServedBy checks which program serves Marathon's addresses. The client trusts only the CA of Marathon's certificate.
func (s *site) expectServedBy(m *harness.SystemdMachine, program string) {
	s.Helper()
	for _, address := range s.marathonURLs(m) {
		m.Await(s.curl(address, "/v2/apps/first"))
		port := address[strings.LastIndex(address, ":"):]
		s.expectPhrases(m.Run("ss -Hltnp sport = "+port), `"`+program+`"`)
	}
}

func (s *site) expectMarathonRestored(m *harness.SystemdMachine) {
	s.Helper()
	s.expectServedBy(m, "java")
	m.Run(`[ -z "$(find /etc/stadion /etc/systemd /var/lib/stadion/setup -name 'marathon.pem' -o -name 'marathon-*' -o -name 'retire*')" ]`)
	if s.row.name == "docker" {
		m.Run("grep -x always /var/lib/docker/policy")
	}

	// The plan may list other obstacles.
	if output, _ := m.Try("stadion takeover revert --dry_run"); strings.Contains(output, "retire") {
		s.Errorf("the retirement still blocks a revert:\n%s", output)
	}
}

func (s *site) expectMarathonRetired(m *harness.SystemdMachine) {
	s.Helper()
	s.expectServedBy(m, "stadion")
	if s.row.hasPasswords {
		m.ExpectFailure("curl -fsS --cacert /shared/ca.pem "+s.marathonURLs(m)[0]+"/v2/apps", "401")
	}

	if s.row.name == "docker" {
		m.Run("grep -x no /var/lib/docker/policy")
		return
	}

	// A package upgrade or a configuration management would start the unit.
	m.Run("unit=$(basename /etc/systemd/system/*marathon.service); systemctl start $unit; " +
		`[ "$(systemctl is-active $unit) $(systemctl is-enabled $unit)" = "inactive disabled" ]`)
}

// awaitRevertWarning waits until the leader does or does not list an obstacle to a revert.
func (s *site) awaitRevertWarning(isExpected bool) {
	s.Helper()
	harness.Await(s, limit, fmt.Sprint("the leader warns about the way back: ", isExpected), func() (bool, string) {
		response := s.api.Do(http.MethodGet, "/v2/status?embed=details", nil)
		body := string(response.Body)
		return response.Status == http.StatusOK && strings.Contains(body, "revertObstacles") == isExpected, body
	})
}
