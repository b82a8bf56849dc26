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

const pipelinePermission = "view,create,update,delete,force /shop"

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

// awaitArgoCD waits until Argo CD has compared the cluster with an application after a time, and has found no difference.
func (r *row) awaitArgoCD(name string, after time.Time) (lastSync time.Time) {
	r.Helper()
	r.await("Argo CD has synced "+name, func() error {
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
		if err := r.get("/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/"+name, &application); err != nil {
			return err
		}

		s := application.Status
		lastSync = s.OperationState.StartedAt
		if s.OperationState.Phase == "Failed" {
			r.Fatalf("the sync has failed: %+v", s)
		}

		isCurrent := !s.ReconciledAt.Before(after.Truncate(time.Second))
		if !isCurrent || s.Sync.Status != "Synced" || s.Health.Status != "Healthy" || s.OperationState.Phase != "Succeeded" {
			return fmt.Errorf("the status is %+v", s)
		}
		return nil
	})
	return lastSync
}

// applyApplication makes Argo CD install a chart in the namespace of the same name.
func (r *row) applyApplication(repository, chart, values string) {
	r.Helper()
	r.apply(fmt.Sprintf(`{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: %[1]s, namespace: argocd}, spec: {
		project: default, destination: {server: "https://kubernetes.default.svc", namespace: %[1]s},
		source: {chart: %[1]s, repoURL: %q, targetRevision: %s, helm: {valuesObject: %s}},
		syncPolicy: {automated: {prune: true, selfHeal: true}}}}`, chart, repository, version, values))
}

// packageShop writes the chart "shop" to a directory. It has the manual's Job, and its values are the files of the Job's ConfigMap.
func (r *row) packageShop(charts string) {
	r.Helper()
	job := strings.Replace(r.yamlInManual("kind: Job"), "registry.example.com/platform/stadion:VERSION", "stadion:"+version, 1)
	const configMap = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: shop}\ndata: {{ toJson .Values }}\n"

	dir := filepath.Dir(harness.NamedTempFile(r, "Chart.yaml", "{apiVersion: v2, name: shop, version: "+version+"}"))
	harness.NoError(r, os.Mkdir(dir+"/templates", 0o700))
	harness.NoError(r, os.WriteFile(dir+"/templates/shop.yaml", []byte(configMap+"---\n"+job), 0o600))
	harness.Run(r, charts, "helm", "package", dir)
}

// deliverShop lets Argo CD deploy two apps, and then change one and remove the other. It returns the traffic to /shop/web.
func (r *row) deliverShop(repository string) *traffic {
	token, err := r.stadionCommand("token", "create", "ci", "--owner=bot:shop", "--permission="+pipelinePermission).Output()
	harness.NoError(r, err)
	r.kubectl("create namespace shop")
	r.kubectl("-n shop create secret generic shop-pipeline --from-file=ca.crt=" + r.caFile() +
		" --from-file=" + harness.NamedTempFile(r, "token", string(token)))
	defer func() {
		output, _ := try(kubectlCommand("-n shop logs job/deploy-shop"), "") // The output includes the error.
		r.Log(output)
	}()

	unused := busyboxDefinition("/shop/unused", idle, `"instances": 0,`)
	r.applyApplication(repository, "shop", fmt.Sprintf("{web.json: %q, unused.json: %q}", webDefinition("first"), unused))
	r.awaitArgoCD("shop", time.Now())
	r.stadion("show", "/shop/unused")
	traffic := r.startTraffic(viaGateway, viaService)

	start := time.Now()
	r.applyApplication(repository, "shop", fmt.Sprintf("{web.json: %q}", webDefinition("second")))
	traffic.awaitWord("second")
	r.awaitArgoCD("shop", start)
	if apps := r.stadion("list", "--output=name"); apps != "/shop/web" {
		r.Errorf("after pruning, the apps are %q, want /shop/web", apps)
	}
	return traffic
}

// installWithArgoCD lets Argo CD prune and heal. It must leave the Secret, the claims and the apps alone.
func installWithArgoCD(r *row) {
	harness.RequireProgram(r, "argocd")
	harness.RequireProgram(r, "redis-server")
	r.removeEverything()
	r.prepareNamespace()

	charts := filepath.Dir(r.chart)
	r.packageShop(charts)
	harness.Run(r, charts, "helm", "repo", "index", ".")
	repository := httptest.NewServer(http.FileServerFS(os.DirFS(charts)))
	r.Cleanup(repository.Close)

	r.Cleanup(func() { r.kubectl("delete clusterroles,clusterrolebindings -l app.kubernetes.io/name=stadion") })
	r.startArgoCD()
	r.kubectl("create secret generic users --from-file=" + harness.NamedTempFile(r, "permissions", "bot:shop "+pipelinePermission))
	r.applyApplication(repository.URL, "stadion", "{usersSecret: users, apps: {podSecurity: "+*podSecurity+"}}")
	firstSync := r.awaitArgoCD("stadion", time.Now())
	r.awaitFreshInstallation()

	traffic := r.deliverShop(repository.URL)
	checkTasks := r.expectSameTasks()
	const listUIDs = "get secrets,persistentvolumeclaims,pods -o jsonpath={.items[*].metadata.uid}"
	before := r.kubectl(listUIDs)

	start := time.Now()
	r.kubectl("-n argocd annotate application stadion argocd.argoproj.io/refresh=hard")
	if lastSync := r.awaitArgoCD("stadion", start); !lastSync.Equal(firstSync) {
		r.Errorf("Argo CD had to sync again at %s", lastSync)
	}
	if after := r.kubectl(listUIDs); after != before {
		r.Errorf("the objects are %s, want %s", after, before)
	}
	checkTasks()
	traffic.expectClean()
}
