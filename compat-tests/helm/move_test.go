package helm

import (
	"encoding/base64"
	"fmt"
	"os/exec"
	"strings"

	"stadion/compat-tests/harness"
)

const mesosMaster = harness.HubHost + ":5050"

// setUpMachine runs "stadion setup" on a machine that reaches an emulated Mesos and the cluster. It returns the machine and the start
// of a script in which commands are logged in.
func (r *row) setUpMachine() (m *harness.Machine, login string) {
	harness.StartHub(r.T)
	_, address := harness.Minimesos(r, r.TempDir(), "--simulated")
	harness.NewLinkAt(r, mesosMaster, address)

	// The servers that run outside the cluster get the chart's service account.
	kubeconfig := strings.NewReplacer("127.0.0.1", harness.FirstNodeAddress, "token: admin", "token: "+r.kubectl("create token stadion")).
		Replace(r.kubectl("config view --raw --flatten"))
	m = harness.StartMachine(r.T)
	m.Run("ip route add default via " + harness.HubHost)
	output := m.Run(fmt.Sprintf("stadion setup --master %s --kubeconfig %s --default_engine kubernetes --kubernetes_restricted=%t",
		mesosMaster, r.writeFile("kubeconfig", kubeconfig), *podSecurity == "restricted"))

	_, password, _ := strings.Cut(output, "Password")
	r.password = strings.Fields(password)[0]
	return m, fmt.Sprintf("export STADION_URL=https://%s:8443 STADION_USER=admin STADION_PASSWORD=%s "+
		"SSL_CERT_FILE=/var/lib/stadion/ca.crt\n", m.Host, r.password)
}

// moveFromMachine follows "Move the servers in from machines" in the manual, with tasks on both engines.
func moveFromMachine(r *row) {
	r.removeEverything()
	r.prepareNamespace()
	r.install("{replicas: 0, gateway: {enabled: false}}")
	m, login := r.setUpMachine()

	definitions := webDefinition("first") + `{"id": "/legacy", "cmd": "sleep 100000", "cpus": 0.1, "mem": 32,
		"labels": {"STADION_ENGINE": "mesos"}}`
	m.Run(login + `echo bobs-password | stadion setup user bob --allow 'view /shop'
		printf hunter2 | stadion secret set shop/db
		stadion deploy --steady=2s --timeout=5m ` + r.writeFile("apps.json", definitions))
	traffic := r.startTraffic(viaService)
	tasks := m.Run(login + "stadion task list --output=name | sort")

	copyFile := func(path string) string {
		contents, err := base64.StdEncoding.DecodeString(m.Run("base64 -w0 " + path))
		r.must(err)
		return string(contents)
	}
	r.kubectl("create secret generic users --from-file=" + r.writeFile("users", copyFile("/etc/stadion/shared/users")) +
		" --from-file=" + r.writeFile("permissions", copyFile("/etc/stadion/shared/permissions")))
	r.kubectl("create secret generic old-key --from-file=" + r.writeFile("secrets.key", copyFile("/etc/stadion/secrets.key")))
	m.Run(login + "stadion backup /run/backup.tar.gz; systemctl disable --now stadion.service")

	// The values lack --default_engine, which the servers must adopt from the backup.
	r.helm("upgrade stadion "+r.chart+" --reset-values "+r.sharedValues(), `{usersSecret: users, mountedSecrets: [old-key],
		flags: {master: "`+mesosMaster+`", mesos_authentication_principal: stadion, secrets_key_file: /secrets/old-key/secrets.key}}`)
	r.awaitWaitingServers()
	r.Log(r.runInPod("stadion-0", "recover - --yes", copyFile("/run/backup.tar.gz")))

	oldPassword := r.password
	r.logIn()
	r.password = oldPassword
	r.awaitOutput("", "cluster")
	r.awaitResponse(viaGateway)
	if now := r.run(exec.Command("sort"), r.stadion("task", "list", "--output=name")); now != tasks {
		r.Errorf("the tasks are\n%s\nwant\n%s", now, tasks)
	}

	asBob := r.stadionCommand("list", "--output=name")
	asBob.Env = append(asBob.Env, "STADION_USER=bob", "STADION_PASSWORD=bobs-password")
	if apps := r.run(asBob, ""); apps != "/shop/web" {
		r.Errorf("bob sees %q, want /shop/web", apps)
	}

	// The emulated Mesos runs no commands, so only a pod can print the secret.
	r.deploy(workerDefinition)
	r.awaitOutput("the password is hunter2", "logs", "/shop/worker")
	traffic.expectClean()
}
