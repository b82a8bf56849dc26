package helm

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"stadion/compat-tests/harness"
)

// releaseApp takes /shop/web through a good release, a bad one, a canary and a restore.
func releaseApp(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.kubectl("delete --raw /api/v1/namespaces/" + appsNamespace + "/events") // of earlier rows

	r.deploy(webDefinition("good"))
	r.awaitEvent("Deployed", "/shop/web: ")
	traffic.awaitWord("good")
	backup := filepath.Join(r.TempDir(), "backup.tar.gz")
	r.stadion("backup", backup)

	bad := strings.Replace(webDefinition("bad"), "trap exit TERM", "exit 1", 1)
	if output, err := try(r.stadionCommand("deploy", "-"), bad); err == nil || !strings.Contains(output, "rolled back") {
		r.Errorf("the bad release returned %v, want a failure and a rollback:\n%s", err, output)
	}
	r.awaitEvent("ReleaseWithdrawn", "/shop/web: ")
	r.awaitEvent("RolledBack", "/shop/web: ")

	r.deploy(webDefinition("canary"), "--canary=1")
	traffic.awaitWord("canary")
	traffic.awaitWord("good")
	r.stadion("promote", "/shop/web", "--yes", "--steady=2s")

	r.stadion("restore", backup, "--yes")
	r.awaitNoDeployment()
	traffic.awaitWord("good")
	traffic.expectClean()
}

// awaitEvent waits until the namespace of the apps has a Kubernetes Event with a reason, and with a phrase in its message.
func (r *row) awaitEvent(reason, phrase string) {
	r.Helper()
	r.await("there is an Event "+reason, func() error {
		var events struct{ Items []struct{ Message string } }
		if err := r.get("/api/v1/namespaces/"+appsNamespace+"/events?fieldSelector=reason="+reason, &events); err != nil {
			return err
		}

		for _, event := range events.Items {
			if strings.Contains(event.Message, phrase) {
				r.Log(event.Message)
				return nil
			}
		}
		return fmt.Errorf("none of %v has %q", events.Items, phrase)
	})
}

func (r *row) awaitNoDeployment() {
	r.Helper()
	api := r.api()
	r.await("the deployments have finished", func() error {
		var deployments []struct{ AffectedApps []string }
		if err := api.Get(r.Context(), "/v2/deployments", &deployments); err != nil || len(deployments) == 0 {
			return err
		}
		return fmt.Errorf("deployments of %v are running", deployments)
	})
}

// runEverydayCommands uses secrets, a configuration file, a job, a one-off command and pruning, all through the API.
func runEverydayCommands(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.deleteLater("/blog")

	// A later row loses the key of the secrets, and then expects a healthy cluster.
	r.Cleanup(func() {
		if r.hasShop {
			r.stadion("secret", "delete", "blog/db", "--force", "--yes")
		}
	})
	r.run(r.stadionCommand("secret", "set", "blog/db"), "hunter2")
	r.apply("{apiVersion: v1, kind: Secret, metadata: {name: blog.mail, namespace: marathon}, stringData: {password: swordfish}}")
	app := busyboxDefinition("/blog/app", `cd $MESOS_SANDBOX; printf %s "$CONF" >app.conf; echo $DB $MAIL $(cat app.conf); `+idle,
		`"env": {"CONF": "${var.conf}", "DB": {"secret": "db"}, "MAIL": {"secret": "mail"}},
		"secrets": {"db": {"source": "blog/db"}, "mail": {"source": "kubernetes:blog.mail/password"}},`)
	variable := "--var=conf=@" + harness.NamedTempFile(r, "app.conf", "color=blue\n")
	const job = `{"id": "blog.report", "run": {"cmd": "echo reported", "cpus": 0.1, "mem": 32, "docker": {"image": "busybox"}}}`
	r.deploy(app+job, variable)
	r.awaitOutput("hunter2 swordfish color=blue", "logs", "/blog/app")

	r.stadion("run", "/blog/report", "--timeout=5m")
	r.awaitOutput("reported", "logs", "/blog/report")
	if output := r.stadion("run", "--from=/blog/app", "--timeout=5m", "--", "echo migrated with $DB"); !strings.Contains(output,
		"migrated with hunter2") {
		r.Errorf("the one-off command printed:\n%s", output)
	}

	// The deployment of this app never finishes.
	r.submit(busyboxDefinition("/blog/stuck", idle, `"healthChecks": [{"protocol": "TCP", "portIndex": 0, "gracePeriodSeconds": 3600}],`))
	r.deploy(app, variable, "--prune=/blog", "--yes")
	left := r.stadion("list", "--output=name") + r.stadion("job", "list", "--output=name")
	if !strings.Contains(left, "/blog/app") || strings.Contains(left, "/blog/stuck") || strings.Contains(left, "/blog/report") {
		r.Errorf("after pruning, there are:\n%s\nwant only /blog/app in /blog", left)
	}
	traffic.expectClean()
}

// redirectingServer serves /cgi-bin/check, which redirects to $TARGET. The page /login is public, and /private needs a password.
const redirectingServer = `cd $MESOS_SANDBOX; mkdir cgi-bin; echo form >login; echo data >private; echo /private:user:password >httpd.conf
printf %s "$SCRIPT" >cgi-bin/check; chmod +x cgi-bin/check; trap exit TERM; busybox httpd -f -p $PORT0 -c httpd.conf & wait`

// compareRedirectingChecks runs the same apps on Mesos and on Kubernetes.
func compareRedirectingChecks(r *row) {
	r.needShop()
	traffic := r.startTraffic(viaGateway, viaService)
	r.deleteLater("/redirect")
	mesos := harness.Dev(r)

	deployOnBoth := func(name, protocol, target string) {
		script := "#!/bin/sh\n" + `printf 'HTTP/1.0 302 Found\r\nLocation: %s\r\n\r\n' "` + target + `"`
		fields := fmt.Sprintf(`"env": {"SCRIPT": %q}, "healthChecks": [{"protocol": %q, "path": "/cgi-bin/check", "portIndex": 0,
			"intervalSeconds": 2, "timeoutSeconds": 10, "delaySeconds": 0}],`, script, protocol)
		definition := busyboxDefinition("/redirect/"+name, redirectingServer, fields)
		r.submit(definition)

		// The emulator runs no images here.
		mesos.Must("POST", "/v2/apps", strings.Replace(definition, `"DOCKER", "docker": {"image": "busybox"}`, `"MESOS"`, 1))
	}
	deployOnBoth("https", "HTTP", "https://$HTTP_HOST/")
	deployOnBoth("login", "HTTP", "/login")
	deployOnBoth("login-by-engine", "MESOS_HTTP", "/login")
	deployOnBoth("single-sign-on", "HTTP", "https://login.example.com/")
	r.awaitNoDeployment()

	// The kubelet always follows a redirect to a path, whereas Marathon follows none. The manual lists this difference.
	deployOnBoth("private", "HTTP", "/private")
	mesos.AwaitDeployments(r, time.Minute)
	r.awaitEvent("Unhealthy", "statuscode: 401")
	r.Log(r.stadion("why", "/redirect/private"))
	traffic.expectClean()
}
