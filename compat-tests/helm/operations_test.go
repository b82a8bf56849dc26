package helm

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// upgradeServers changes the image, sets a flag with which no server starts, and rolls that change back.
func upgradeServers(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()

	start := time.Now()
	r.upgrade("image: {tag: " + nextTag + "}")
	r.Logf("the upgrade took %s", since(start))
	r.awaitHealthy()
	for _, pod := range r.pods(namespace, "") {
		if image := pod.Spec.Containers[0].Image; image != nextImage {
			r.Errorf("%s runs %s, want %s", pod.Name, image, nextImage)
		}
	}

	for _, mistake := range []string{"replicas=1", "storage.size=20Gi"} {
		command := exec.Command("helm", "upgrade", "stadion", r.chart, "-n", namespace, "--reuse-values", "--set", mistake)
		if output, err := try(command, ""); err == nil || !strings.Contains(output, " cannot be ") {
			r.Fatalf("an upgrade with %s returned %v, want the chart to reject it:\n%s", mistake, err, output)
		}
	}

	// The chart cannot know that the file is missing.
	r.helm("upgrade stadion " + r.chart + " --reuse-values --set flags.kubernetes_pod_patch_file=/missing")
	r.await("a server keeps exiting", func() error {
		if !slices.ContainsFunc(r.servers(), func(pod corev1.Pod) bool { return countRestarts(pod) >= 2 }) {
			return errors.New("no server has restarted twice")
		}
		return nil
	})
	if ready := slices.DeleteFunc(r.servers(), func(pod corev1.Pod) bool { return !isReady(pod) }); len(ready) != 2 {
		r.Errorf("%d servers are ready after a bad flag, want 2", len(ready))
	}
	checkTasks()

	r.helm("rollback stadion")
	r.awaitRollout()
	r.awaitHealthy()
	checkTasks()
	traffic.expectClean()
}

const drain = "drain --ignore-daemonsets --delete-emptydir-data "

// drainAllNodes drains each node as soon as the previous one has returned, as the upgrade of a node pool does.
func drainAllNodes(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.deleteLater("/team/db")
	r.createVolumes(1)
	r.deploy(`{"id": "/team/db", "role": "team", "cpus": 0.1, "mem": 32,
		"cmd": "cd $MESOS_SANDBOX; echo start >>data/starts; echo $(wc -l <data/starts) starts; ` + idle + `",
		"container": {"type": "DOCKER", "docker": {"image": "busybox"},
			"volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}]}}`)

	r.Cleanup(func() { r.kubectl("uncordon node1 node2 node3") })
	starts := 1
	for _, node := range []string{"node1", "node2", "node3"} {
		r.awaitOutput(fmt.Sprint(starts, " starts"), "logs", "/team/db")
		for _, pod := range r.pods(appsNamespace, "app.kubernetes.io/name=team-db") {
			if pod.Spec.NodeName == node && isReady(pod) {
				starts++
			}
		}

		start := time.Now()
		r.kubectl(fmt.Sprint(drain, node, " --timeout=", timeout))
		r.Logf("%s was drained in %s", node, since(start))
		r.awaitOutput(fmt.Sprint(starts, " starts"), "logs", "/team/db")
		r.kubectl("uncordon " + node)
	}

	if starts == 1 {
		r.Error("the app with a volume has not moved")
	}
	r.awaitHealthy()
	traffic.expectClean()
}

// scaleServers stops all servers or starts them again.
func (r *row) scaleServers(n int) {
	r.Helper()
	r.kubectl(fmt.Sprint("scale statefulset/stadion --replicas=", n))
	r.await(fmt.Sprint("there are ", n, " pods of servers"), func() error {
		if pods := r.servers(); len(pods) != n {
			return fmt.Errorf("there are %d", len(pods))
		}
		return nil
	})
}

// drainWithoutServers evicts the pods of the apps while no server can replace them.
func drainWithoutServers(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.scaleServers(0)

	r.cordon("node1 node2 node3")
	output, err := try(kubectlCommand(drain+"node1 node2 node3 --pod-selector=stadion.io/framework --timeout=20s"), "")
	if err == nil || !strings.Contains(output, "disruption budget") {
		r.Errorf("the drain returned %v, want it to stop at a budget:\n%s", err, output)
	}
	if ready := slices.DeleteFunc(r.pods(appsNamespace, ""), func(pod corev1.Pod) bool { return !isReady(pod) }); len(ready) != 1 {
		r.Errorf("%d instances are ready after the drain, want 1", len(ready))
	}

	r.kubectl("uncordon node1 node2 node3")
	r.scaleServers(3)
	r.awaitHealthy()
	r.awaitOutput("2 of 2", "list", "/shop/web")
	traffic.expectClean()
}

func (r *row) leader() corev1.Pod {
	r.Helper()
	var found corev1.Pod
	r.await("a leader is known", func() error {
		var response struct{ Leader string }
		if err := r.api().Get(r.Context(), "/v2/leader", &response); err != nil {
			return err
		}
		for _, found = range r.servers() {
			if strings.HasPrefix(response.Leader, found.Name+".") {
				return nil
			}
		}
		return fmt.Errorf("the leader is %q", response.Leader)
	})
	return found
}

// powerOffLeader measures the time until the Service of the servers accepts a write again.
func powerOffLeader(r *row) {
	const maxOutage = 30 * time.Second
	r.needShop()

	// The first node also runs the control plane.
	r.await("the leader is on another node than the first", func() error {
		if r.leader().Spec.NodeName != "node1" {
			return nil
		}
		r.stadion("cluster", "abdicate", "--yes")
		return errors.New("the leader is on node1")
	})
	r.awaitHealthy()
	node := r.nodes[r.leader().Spec.NodeName]
	traffic := r.startTraffic(viaGateway, viaService)

	node.PowerOff(r)
	start := time.Now()
	r.await("a write succeeds", func() error {
		// The Service leads to the dead pod until Kubernetes notices the node, so each attempt is short and has a new connection.
		ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
		defer cancel()
		return r.api().Do(ctx, http.MethodPut, "/v2/apps/marker?force=true", []byte(markerDefinition(time.Now().String())), nil)
	})
	if outage := since(start); outage > maxOutage {
		r.Errorf("the API was down for %s, want at most %s", outage, maxOutage)
	}

	node.PowerOn(lasting{r, r.owner})
	r.await("the server has restarted", func() error {
		hasRestarted := func(pod corev1.Pod) bool { return pod.Spec.NodeName == node.Name && countRestarts(pod) > 0 }
		if !slices.ContainsFunc(r.servers(), hasRestarted) {
			return errors.New("the pod still has its old status")
		}
		return nil
	})
	r.awaitHealthy()
	r.awaitOutput("2 of 2", "list", "/shop/web")

	// Requests through any Service fail while it lists the pods of a dead node.
	traffic.finish()
	r.awaitResponse(viaGateway)
	r.awaitResponse(viaService)
}

// markerDefinition returns an app without instances, which shows whether a write has been kept.
func markerDefinition(value string) string {
	return busyboxDefinition("/marker", idle, fmt.Sprintf(`"instances": 0, "env": {"VALUE": %q},`, value))
}
