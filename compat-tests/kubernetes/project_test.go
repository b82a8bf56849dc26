package kubernetes

import (
	"os"
	"os/exec"
	"testing"

	"stadion/compat-tests/harness"
)

// The example project passes the test in ../project on a trial of the chart, without a change to the Corefile.
func TestProjectOnChart_Slow(t *testing.T) {
	if os.Getenv("KUBERNETES_TESTS") != "required" {
		t.Skip("needs a cluster: make test-long LONG=slow-kubernetes")
	}

	// The cluster hides the packages from which the images are built.
	images := os.Getenv("PROJECT_IMAGES")
	if images == "" {
		t.Skip("set PROJECT_IMAGES to the path that ../project/images/build.py prints")
	}

	harness.StartClusterNetwork(t, "")
	run(t, "", "ctr", "-n", "k8s.io", "images", "import", images)
	createVolumes(t, 2)
	installTrial(t)

	readSecret := func(key string) string {
		return kubectl(t, "-n", chartNamespace, "get", "secret", "stadion", "-o", `go-template={{index .data "`+key+`" | base64decode}}`)
	}
	const domain = "." + chartNamespace + ".svc.cluster.local"

	project := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "-timeout=30m", "-skip=_Slow", "../project",
		"-project.server=https://stadion"+domain+":8443", "-project.gateway=http://stadion-gateway"+domain)
	project.Env = append(os.Environ(), "STADION_BINARY="+harness.Binary(t), "NO_PROXY=*",
		"STADION_USER=admin", "STADION_PASSWORD="+readSecret("admin-password"),
		"SSL_CERT_FILE="+writeFile(t, t.TempDir(), "ca.crt", readSecret("ca.crt")))
	project.Stdout = t.Output()
	project.Stderr = project.Stdout

	if err := project.Run(); err != nil {
		t.Errorf("the project's test failed: %v\n%s", err, kubectl(t, "-n", chartAppsNamespace, "get", "pods,services,pvc,events"))
	}
}
