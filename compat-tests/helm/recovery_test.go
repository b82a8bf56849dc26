package helm

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

// writeMarker stores a value, and returns a function that checks that every server responds with it.
func (r *row) writeMarker(value string) (check func()) {
	r.Helper()
	r.deploy(markerDefinition(value))
	return func() {
		r.Helper()
		for _, pod := range serverNames {
			if definition := r.runInPod(pod, "show /marker --definition", ""); !strings.Contains(definition, value) {
				r.Errorf("%s has lost the value %s:\n%s", pod, value, definition)
			}
		}
	}
}

// deleteVolumes deletes the claims of servers together with their pods, which return with empty volumes.
func (r *row) deleteVolumes(pods ...string) {
	r.Helper()
	r.createVolumes(len(pods))
	old := r.volumePath(pods[0], "")
	r.kubectl("delete --wait=false pvc data-" + strings.Join(pods, " data-"))
	r.kubectl("delete pod " + strings.Join(pods, " "))

	r.awaitServerContainers()
	if r.volumePath(pods[0], "") == old {
		r.Fatalf("%s has kept its volume", pods[0])
	}
}

// awaitServerContainers waits until "kubectl exec" works in all pods of the servers.
func (r *row) awaitServerContainers() {
	r.Helper()
	r.await("the containers of all servers run", func() error {
		running := 0
		for _, pod := range r.servers() {
			if statuses := pod.Status.ContainerStatuses; len(statuses) > 0 && statuses[0].State.Running != nil {
				running++
			}
		}
		if running != len(serverNames) {
			return fmt.Errorf("%d run", running)
		}
		return nil
	})
}

// loseEachVolume includes the volume of the founder, which must not start a second cluster.
func loseEachVolume(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()
	checkMarker := r.writeMarker("before-each-loss")

	for _, pod := range serverNames {
		r.deleteVolumes(pod)
		r.awaitHealthy()
	}
	checkMarker()
	checkTasks()
	traffic.expectClean()
}

func loseTwoVolumes(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()
	checkMarker := r.writeMarker("before-two-losses")

	// The survivor loses its leadership. An exit of its container could kill the command.
	survivor := r.leader()
	r.deleteVolumes(slices.DeleteFunc(slices.Clone(serverNames), func(name string) bool { return name == survivor.Name })...)
	r.Log(r.runInPod(survivor.Name, "recover --yes", ""))
	r.awaitHealthy()
	for _, pod := range r.servers() {
		if pod.Name == survivor.Name && countRestarts(pod) != countRestarts(survivor) {
			r.Errorf("%s has restarted:\n%s", pod.Name, r.kubectl("logs -c server --previous --tail=5 "+pod.Name))
		}
	}
	checkMarker()
	checkTasks()
	traffic.expectClean()
}

// returnOldVolumes recovers while two servers are only absent. When they return, they have a quorum of the old cluster.
func returnOldVolumes(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()
	r.writeMarker("before-the-recovery")

	r.cordon("node1 node2 node3")
	r.kubectl("delete pod stadion-0 stadion-1")
	r.Log(r.runInPod("stadion-2", "recover --yes", ""))
	r.awaitOutput("/marker", "list")
	checkMarker := r.writeMarker("after-the-recovery")

	r.kubectl("uncordon node1 node2 node3")
	r.awaitHealthy()
	checkMarker()
	checkTasks()
	traffic.expectClean()
}

// listBackups returns the names of the backups on a server's volume, oldest first.
func (r *row) listBackups(pod string) (names []string) {
	r.Helper()
	paths, err := filepath.Glob(r.volumePath(pod, backupDir+"/stadion-*.tar.gz"))
	harness.NoError(r, err)
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	return names
}

// expectNoNewBackups checks that the backups of all servers stay the same for longer than the schedule needs to replace them.
func (r *row) expectNoNewBackups() {
	r.Helper()
	before := map[string][]string{}
	for _, pod := range serverNames {
		before[pod] = r.listBackups(pod)
	}

	time.Sleep((backupRetention + 1) * backupInterval)
	for _, pod := range serverNames {
		if after := r.listBackups(pod); !slices.Equal(before[pod], after) {
			r.Errorf("the backups of the waiting server %s are %s, want %s", pod, after, before[pod])
		}
	}
}

// recoverFromOwnBackups destroys etcd's data on all volumes, but not the backups beside it.
func recoverFromOwnBackups(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()
	checkMarker := r.writeMarker("in-the-backup")
	older := r.listBackups("stadion-0")
	r.await("the older backups have been replaced", func() error {
		now := r.listBackups("stadion-0")
		if len(now) < backupRetention || slices.Contains(older, now[1]) {
			return fmt.Errorf("the backups are %s", now)
		}
		return nil
	})

	r.scaleServers(0)
	backups := r.listBackups("stadion-0")
	for _, pod := range serverNames {
		harness.NoError(r, os.RemoveAll(r.volumePath(pod, "/var/lib/stadion/etcd")))
	}
	r.scaleServers(3)
	r.awaitServerContainers()
	r.expectNoNewBackups()

	r.Log(r.runInPod("stadion-0", "recover --yes /data"+backupDir+"/"+backups[len(backups)-1], ""))
	r.awaitHealthy()
	checkMarker()
	checkTasks()
	traffic.expectClean()
}

// awaitWaitingServers waits until new servers have noticed that the tasks belong to an earlier installation.
func (r *row) awaitWaitingServers() {
	r.Helper()
	r.awaitServerContainers()
	r.await("the new servers wait for a recovery", func() error {
		if output, _ := r.tryInPod("stadion-0", "list", ""); !strings.Contains(output, "stadion recover BACKUP") {
			return errors.New(output)
		}
		return nil
	})
}

// reinstall uninstalls the chart twice. The first installation afterward finds the old volumes, and the second has only a backup.
func reinstall(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaService) // The gateway is part of the chart.
	checkTasks := r.expectSameTasks()
	checkMarker := r.writeMarker("before-the-uninstallation")

	// Helm 4.2's default strategy sometimes stops waiting at once, and reports the objects that are still terminating.
	r.helm("uninstall stadion --wait=legacy --cascade=foreground")
	r.install()
	r.awaitHealthy()
	checkTasks()

	backup := filepath.Join(r.TempDir(), "backup.tar.gz")
	r.stadion("backup", backup)
	contents, err := os.ReadFile(backup)
	harness.NoError(r, err)
	r.removeServers()
	r.prepareNamespace()
	r.install()
	r.awaitWaitingServers()
	r.expectNoNewBackups()

	r.Log(r.runInPod("stadion-0", "recover - --yes", string(contents)))
	r.awaitHealthy()
	checkMarker()
	checkTasks()
	r.awaitResponse(viaGateway)
	traffic.expectClean()
}

// workerDefinition is an app that prints the secret shop/db.
var workerDefinition = busyboxDefinition("/shop/worker", "echo the password is $DB; "+idle,
	`"env": {"DB": {"secret": "db"}}, "secrets": {"db": {"source": "stadion:shop/db"}},`)

// runBackupJob runs the chart's CronJob once, and returns the file that it uploads.
func (r *row) runBackupJob() []byte {
	r.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(harness.FirstNodeAddress)})
	harness.NoError(r, err)
	defer listener.Close()
	harness.NoError(r, listener.SetDeadline(time.Now().Add(timeout)))

	r.helm("upgrade stadion "+r.chart+" --reuse-values", fmt.Sprintf(`backup: {enabled: true, upload: {image: busybox,
  imagePullPolicy: Never, command: [sh, -c, "nc %s </backup/stadion.tar.gz.age"]}}`,
		strings.Replace(listener.Addr().String(), ":", " ", 1)))
	r.kubectl("create job backup --from=cronjob/stadion-backup")

	conn, err := listener.Accept()
	harness.NoError(r, err)
	defer conn.Close()
	harness.NoError(r, conn.SetDeadline(time.Now().Add(timeout)))
	backup, err := io.ReadAll(conn)
	harness.NoError(r, err)
	if !strings.HasPrefix(string(backup), "age-encryption.org/") {
		r.Fatalf("the upload begins with %.20q, want an encrypted backup", backup)
	}
	return backup
}

// recoverInNewCluster loses all of Kubernetes. The operator has the upload of the CronJob and a copy of the Secret.
func recoverInNewCluster(r *row) {
	r.needShop()
	r.run(r.stadionCommand("secret", "set", "shop/db"), "hunter2")
	r.deploy(workerDefinition)
	backup := r.runBackupJob()
	secret := r.kubectl("get secret stadion -o yaml")

	r.replaceCluster()
	r.prepareNamespace()
	r.run(kubectlCommand("create -f -"), secret)
	r.install()
	r.awaitServerContainers()
	r.Log(r.runInPod("stadion-0", "recover - --yes --force", string(backup)))

	r.awaitHealthy()
	r.awaitOutput("the password is hunter2", "logs", "/shop/worker")
	r.awaitOutput("2 of 2", "list", "/shop/web")
	r.awaitResponse(viaGateway)
	r.awaitResponse(viaService)
}
