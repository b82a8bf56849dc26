package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"stadion/marathonapi/types"
)

// kubernetesFlags returns the flags of a server whose apps run in their own namespace. The launch timeouts are very long because
// the API server shares its cores with all other processes.
func kubernetesFlags(kubeconfig, namespace string) []string {
	return []string{"--kubeconfig", kubeconfig, "--default_engine", "kubernetes",
		"--kubernetes_namespace", namespace, "--kubernetes_default_image", "busybox", "--kubernetes_binding", "direct",
		"--etcd_lease_ttl", "60s", "--task_launch_timeout", "3600000", "--task_launch_confirm_timeout", "3600000"}
}

// newKubernetesCluster starts a server without Mesos agents, and waits until it knows the cluster.
func newKubernetesCluster(kubeconfig, namespace string) (*cluster, error) {
	w, err := newCluster(0, kubernetesFlags(kubeconfig, namespace)...)
	if err == nil {
		if err = w.awaitEngines(); err != nil {
			w.close()
		}
	}
	return w, err
}

// awaitEngines waits until the server has loaded all nodes and pods. The server lists no agents before that.
func (w *cluster) awaitEngines() error {
	return w.await("the server knows the cluster", func() (bool, error) {
		time.Sleep(100 * time.Millisecond) // listing agents is expensive
		var list types.AgentList
		err := w.get("/v2/agents?limit=1", &list)
		return len(list.Problems) == 0, err
	})
}

// measurePodCreation measures the rate at which the server creates pods after a POST, relative to a client that only creates
// the same pods.
func (b *bench) measurePodCreation() error {
	k, err := connectKubernetes(b.racePods / 10)
	if err != nil {
		return err
	}
	var shares, rates []float64
	for round := range b.rounds {
		serverNamespace, baselineNamespace := fmt.Sprint("server-", round), fmt.Sprint("bare-", round)
		w, err := newKubernetesCluster(os.Getenv("KUBECONFIG"), serverNamespace)
		if err != nil {
			return err
		}
		took, pods, err := k.timeCreation(serverNamespace, b.racePods, func() error {
			_, err := w.do("POST", "/v2/apps", app("/race", b.racePods))
			return err
		})
		if w.close(); err != nil {
			return err
		}
		baseline, _, err := k.timeCreation(baselineNamespace, b.racePods, func() error { return k.createCopies(baselineNamespace, pods) })
		if err := errors.Join(err, k.deletePods(serverNamespace), k.deletePods(baselineNamespace)); err != nil {
			return err
		}
		shares = append(shares, baseline.Seconds()/took.Seconds())
		rates = append(rates, float64(b.racePods)/took.Seconds())
	}
	b.record("kubernetes-launch-rate", fmt.Sprintf("%d pods at %.0f per second", b.racePods, median(rates)), shares...)
	return nil
}

// largeCluster measures the memory and CPU use with a cluster full of running pods, and the time that the
// next leader needs to load that cluster.
func (b *bench) largeCluster() error {
	nodes := b.pods / 10
	onMesos, err := newCluster(nodes)
	if err != nil {
		return err
	}
	base, err := onMesos.launchLarge(b.pods)
	if onMesos.close(); err != nil {
		return err
	}
	k, err := connectKubernetes(nodes)
	if err != nil {
		return err
	}
	kubeconfig := os.Getenv("KUBECONFIG") + ".large"
	stop, err := k.startRunningPodProxy(kubeconfig)
	if err != nil {
		return err
	}
	defer stop()
	w, err := newKubernetesCluster(kubeconfig, "large")
	if err != nil {
		return err
	}
	defer w.close()
	heap, err := w.launchLarge(b.pods)
	if err != nil {
		return err
	}
	cpu := b.measureIdle(w)
	size := fmt.Sprintf("%d pods on %d nodes", b.pods, nodes)
	details := fmt.Sprintf("%s; %.0f MiB versus %.0f MiB, and %.0f MiB resident", size, heap/1024, base/1024, w.server.rss()/1024)
	b.recordMemory("kubernetes-memory", details, (heap-base)/float64(b.pods))
	b.record("kubernetes-idle-cpu", size, cpu)

	w.server.stop()
	began := time.Now()
	if err := w.startServer(); err != nil {
		return err
	}
	if err := w.awaitEngines(); err != nil {
		return err
	}
	took := time.Since(began)
	time.Sleep(time.Duration(b.seconds) * time.Second)
	if n, err := w.runningCount("/large"); n != b.pods || strings.Contains(w.server.output(), "killing") {
		return errors.Join(err, fmt.Errorf("%d pods run under the next leader: %s", n, w.server.stderrTail()))
	}
	b.record("kubernetes-start-time", size, took.Seconds()*1e4/float64(b.pods))
	return nil
}

// launchLarge runs one large app and returns the server's live heap in KiB.
func (w *cluster) launchLarge(instances int) (heap float64, _ error) {
	if _, err := w.do("POST", "/v2/apps", app("/large", instances)); err != nil {
		return 0, err
	}
	if err := w.await("the instances run", w.isIdle); err != nil {
		return 0, err
	}

	time.Sleep(2 * settleTime)
	return w.liveHeap()
}

// measureIdle returns the percentage of a core that the server uses while nothing changes.
func (b *bench) measureIdle(w *cluster) float64 {
	time.Sleep(3 * time.Duration(b.seconds) * time.Second) // unused memory is released at most once a minute

	before, rest := w.server.cpu(), restFactor*time.Duration(b.seconds)*time.Second
	time.Sleep(rest)
	return 100 * (w.server.cpu() - before).Seconds() / rest.Seconds()
}
