package helm

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

// startArgoCD runs the controller and the repository server of Argo CD beside the cluster. Its package has no manifests, so its
// resources are defined without a schema.
func (r *row) startArgoCD() {
	r.Helper()
	for _, kind := range []string{"Application", "AppProject"} {
		r.apply(fmt.Sprintf(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]ss.argoproj.io},
			spec: {group: argoproj.io, scope: Namespaced, names: {plural: %[1]ss, kind: %s}, versions: [{name: v1alpha1, served: true,
			storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`,
			strings.ToLower(kind), kind))
	}
	r.kubectl("wait --for=condition=Established crd --all")
	r.apply(`
{apiVersion: v1, kind: Namespace, metadata: {name: argocd}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: argocd-cm, namespace: argocd, labels: {app.kubernetes.io/part-of: argocd}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: argocd-secret, namespace: argocd}, stringData: {server.secretkey: unused}}
---
{apiVersion: argoproj.io/v1alpha1, kind: AppProject, metadata: {name: default, namespace: argocd}, spec: {sourceRepos: ["*"],
  destinations: [{server: "*", namespace: "*"}], clusterResourceWhitelist: [{group: "*", kind: "*"}]}}`)

	dir := r.TempDir()
	environment := func(program string) []string {
		return []string{"ARGOCD_BINARY_NAME=" + program, "ARGOCD_FAKE_IN_CLUSTER=true", "ARGOCD_GPG_ENABLED=false",
			"ARGOCD_TLS_DATA_PATH=" + dir, "ARGOCD_SSH_DATA_PATH=" + dir, "TMPDIR=" + dir}
	}
	const redis = "--redis=127.0.0.1:6379"
	harness.StartBinary(r, "redis-server", nil, "--bind", "127.0.0.1", "--dir", dir)
	harness.StartBinary(r, "argocd", environment("argocd-repo-server"), redis, "--disable-tls", "--port=8091")
	harness.StartBinary(r, "argocd", environment("argocd-application-controller"), redis, "--namespace=argocd",
		"--repo-server=127.0.0.1:8091", "--repo-server-plaintext")
}

// awaitArgoCD waits until Argo CD has compared the cluster with the chart after a time, and has found no difference.
func (r *row) awaitArgoCD(after time.Time) (lastSync time.Time) {
	r.Helper()
	r.await("Argo CD is in sync", func() error {
		var application struct {
			Status struct {
				ReconciledAt   time.Time
				Sync, Health   struct{ Status string }
				Conditions     []struct{ Message string }
				OperationState struct {
					StartedAt      time.Time
					Phase, Message string
				}
			}
		}
		if err := r.get("/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/stadion", &application); err != nil {
			return err
		}

		s := application.Status
		lastSync = s.OperationState.StartedAt
		isCurrent := !s.ReconciledAt.Before(after.Truncate(time.Second))
		if !isCurrent || s.Sync.Status != "Synced" || s.Health.Status != "Healthy" {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
	return lastSync
}

// installWithArgoCD lets Argo CD prune and heal. It must leave the Secret, the claims and the apps alone.
func installWithArgoCD(r *row) {
	harness.RequireProgram(r, "argocd")
	harness.RequireProgram(r, "redis-server")
	r.removeEverything()
	r.prepareNamespace()

	charts := filepath.Dir(r.chart)
	harness.Run(r, charts, "helm", "repo", "index", ".")
	repository := httptest.NewServer(http.FileServerFS(os.DirFS(charts)))
	r.Cleanup(repository.Close)

	r.Cleanup(func() { r.kubectl("delete clusterroles,clusterrolebindings -l app.kubernetes.io/name=stadion") })
	r.startArgoCD()
	r.apply(fmt.Sprintf(`{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: stadion, namespace: argocd}, spec: {
		project: default, destination: {server: "https://kubernetes.default.svc", namespace: stadion},
		source: {repoURL: %q, chart: stadion, targetRevision: %s, helm: {valuesObject: {apps: {podSecurity: %s}}}},
		syncPolicy: {automated: {prune: true, selfHeal: true}}}}`, repository.URL, version, *podSecurity))
	firstSync := r.awaitArgoCD(time.Now())
	r.awaitFreshInstallation()

	r.deploy(webDefinition("first"))
	traffic := r.startTraffic(viaGateway, viaService)
	checkTasks := r.expectSameTasks()
	const listUIDs = "get secrets,persistentvolumeclaims,pods -o jsonpath={.items[*].metadata.uid}"
	before := r.kubectl(listUIDs)

	start := time.Now()
	r.kubectl("-n argocd annotate application stadion argocd.argoproj.io/refresh=hard")
	if lastSync := r.awaitArgoCD(start); !lastSync.Equal(firstSync) {
		r.Errorf("Argo CD had to sync again at %s", lastSync)
	}
	if after := r.kubectl(listUIDs); after != before {
		r.Errorf("the objects are %s, want %s", after, before)
	}
	checkTasks()
	traffic.expectClean()
}
