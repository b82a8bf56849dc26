package helm

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

const (
	s3Address = harness.FirstNodeAddress + ":9000"
	s3Folder  = "s3://example/shop/?region=eu-west-1" // as in the manual
)

// uploadTime matches the time in the name of an uploaded backup.
var uploadTime = regexp.MustCompile(`\d{8}T\d{6}Z`)

// installWithS3 installs the chart with the manual's values for S3, which end with the list extraEnv.
func (r *row) installWithS3() {
	r.Helper()
	r.kubectl("create secret generic s3 --from-literal=id=" + harness.S3AccessKey + " --from-literal=secret=" + harness.S3SecretKey)
	r.install(r.yamlInManual("backup_upload") + `  - {name: AWS_ENDPOINT_URL, value: "http://` + s3Address + `"}`)
}

// awaitUpload waits until the bucket has a backup that was taken after this call.
func (r *row) awaitUpload() {
	r.Helper()
	now := time.Now().UTC().Format("20060102T150405Z")
	r.await("a new backup is in S3", func() error {
		listing := r.run(exec.Command("curl", "-fsS", "-HAccept:application/json", harness.BucketFiles+"shop/"), "")
		for _, taken := range uploadTime.FindAllString(listing, -1) {
			if taken > now {
				return nil
			}
		}
		return fmt.Errorf("the folder has %s", listing)
	})
}

// rotateKeyAndRecoverFromS3 loses the servers' namespace. The operator has the bucket, and a copy of the Secret from before the rotation.
func rotateKeyAndRecoverFromS3(r *row) {
	r.removeEverything()
	r.prepareNamespace()
	harness.NewLinkAt(r, s3Address, harness.StartSeaweedFS(r))
	r.installWithS3()
	r.awaitFreshInstallation()
	secret := r.kubectl("get secret stadion -o yaml")

	r.run(r.stadionCommand("secret", "set", "shop/db"), "hunter2")
	r.deploy(webDefinition("first") + workerDefinition)
	traffic := r.startTraffic(viaService) // The gateway is part of the chart.
	checkTasks := r.expectSameTasks()

	r.Log(r.runInPod("stadion-0", "secret rotate-key", ""))
	if log := r.kubectl("logs -c server " + r.leader().Name); !strings.Contains(log, "encrypted a secret with a new key") {
		r.Errorf("the leader has encrypted no secret again:\n%s", log)
	}
	r.awaitHealthy()
	r.expectNoRestarts()
	r.awaitUpload()

	r.removeServers()
	r.prepareNamespace()
	r.run(kubectlCommand("create -f -"), secret)
	r.installWithS3()
	r.awaitServerContainers()
	r.Log(r.runInPod("stadion-0", "recover "+s3Folder+" --yes", ""))
	r.awaitHealthy()
	checkTasks()

	// Only a new task shows that the servers can decrypt the secret.
	r.deploy(strings.Replace(workerDefinition, "/shop/worker", "/shop/later", 1))
	r.awaitOutput("the password is hunter2", "logs", "/shop/later")
	r.awaitUpload()
	r.awaitResponse(viaGateway)
	traffic.expectClean()
}
