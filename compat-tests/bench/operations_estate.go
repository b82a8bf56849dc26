package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	teams          = 10
	teamVersions   = 3
	shopApps       = 10
	largeGroupApps = 200
	filesPerDir    = 20
	deepTeamDepth  = 12 // groups
	chainLength    = 30 // apps; each link adds a step to a deployment
	postBatch      = 50 // creations between two waits, which keep them below the limit of running deployments
)

// The shapes of a team's apps.
const (
	shapeGrouped   = "grouped"   // groups of five apps, of which the second depends on the first
	shapeFlat      = "flat"      // one group
	shapeDeep      = "deep"      // groups of five apps, far below the root
	shapeDependent = "dependent" // chains of dependencies
	shapeWaiting   = "waiting"   // apps that fit on no agent
)

var teamShapes = []string{shapeGrouped, shapeFlat, shapeDeep, shapeDependent, shapeWaiting}

// shapeOf returns the shape of a team. The last teams have the unusual shapes, unless BENCH_SHAPE selects one for all.
func shapeOf(team int) string {
	if shape := os.Getenv("BENCH_SHAPE"); slices.Contains(teamShapes, shape) {
		return shape
	}
	return teamShapes[max(team-(teams-len(teamShapes)), 0)]
}

// webApp returns app number n with two instances. Every third app has UNIQUE, every fifth GROUP_BY, and every twentieth a volume.
func webApp(id string, n, version int) object {
	env := object{"VERSION": fmt.Sprint(version)}
	for k := range estateVariables {
		env[fmt.Sprint("KEY", k)] = fmt.Sprintf("value-%d-%d", n, k)
	}

	constraints := [][]string{}
	if n%3 == 0 {
		constraints = append(constraints, []string{"hostname", "UNIQUE"})
	}
	if n%5 == 0 {
		constraints = append(constraints, []string{"rack", "GROUP_BY"})
	}

	a := app(id, 2)
	a["env"], a["constraints"] = env, constraints
	a["portDefinitions"] = []object{{"port": 0, "name": "http"}}
	a["healthChecks"] = []object{{"protocol": "MESOS_HTTP", "path": "/health"}}
	a["labels"] = object{"tier": []string{"web", "worker", "db"}[n%3], "HAPROXY_GROUP": "external",
		"HAPROXY_0_VHOST": strings.ReplaceAll(id[1:], "/", "-") + ".example.com"}
	if n%20 == 19 {
		volume := object{"containerPath": "data", "mode": "RW", "persistent": object{"size": 64}}
		a["container"] = object{"type": "MESOS", "volumes": []object{volume}}
	}
	return a
}

// teamApp returns app number n of a top-level group. Every third app has a secret.
func teamApp(group, shape string, n, version int) object {
	folder := fmt.Sprintf("/%s/zone%d/svc%d", group, n/5%3, n/5)
	hasDependency := n%5 == 1
	switch shape {
	case shapeFlat, shapeWaiting:
		folder, hasDependency = "/"+group, false
	case shapeDeep:
		folder = fmt.Sprintf("/%s%s/svc%d", group, strings.Repeat("/g", deepTeamDepth), n/5)
	case shapeDependent:
		folder, hasDependency = "/"+group, n%chainLength != 0
	}

	a := webApp(fmt.Sprintf("%s/app%d", folder, n), n, version)
	if hasDependency {
		a["dependencies"] = []string{fmt.Sprintf("%s/app%d", folder, n-1)}
	}
	if n%3 == 0 {
		a["secrets"] = object{"password": object{"source": fmt.Sprintf("%s/secret%d", group, n)}}
		a["env"].(object)["PASSWORD"] = object{"secret": "password"}
	}
	if shape == shapeWaiting {
		a["cpus"] = 1000
	}
	return a
}

func twoContainerPod(id string, instances, version int) object {
	var containers []object
	for _, name := range []string{"main", "side"} {
		containers = append(containers, object{"name": name, "exec": object{"command": object{"shell": "sleep 1000"}},
			"resources": object{"cpus": 0.1, "mem": 32}})
	}
	return object{"id": id, "scaling": object{"kind": "fixed", "instances": instances}, "containers": containers,
		"environment": object{"VERSION": fmt.Sprint(version)}}
}

func jobTask(command string) object { return object{"cmd": command, "cpus": 0.1, "mem": 32, "disk": 0} }

func yearlyJob(id string, version int) object {
	return object{"id": id, "run": jobTask(fmt.Sprint("echo ", version)),
		"schedules": []object{{"id": "yearly", "cron": "30 2 29 2 *", "timezone": "Europe/Berlin"}}}
}

// failingWorkflow returns a workflow whose second step fails, so that it can be retried.
func failingWorkflow(id string) object {
	return object{"id": id, "steps": []object{{"id": "first", "run": jobTask("true")},
		{"id": "second", "after": []string{"first"}, "run": jobTask("false")}}}
}

// populate creates the estate that the rows use. For 30 apps, it has 3 pods, 10 secrets, 10 Metronome jobs and 10 Chronos jobs.
func (o *office) populate() error {
	for _, step := range []func() error{o.createSecrets, o.createTeams, o.createPods, o.createJobs, o.createShop} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (o *office) createSecrets() error {
	counts := map[string]int{"project": o.files()}
	for team := range teams {
		counts[fmt.Sprint("team", team)] = o.apps / teams
	}

	for group, count := range counts {
		for n := 0; n < count; n += 3 {
			if _, err := o.do(http.MethodPut, fmt.Sprintf("/v2/secrets/%s/secret%d", group, n), "value"); err != nil {
				return err
			}
		}
	}
	return nil
}

// createTeams gives each app of the teams several versions. Only the last one has instances.
func (o *office) createTeams() error {
	for version := 1; version <= teamVersions; version++ {
		for team := range teams {
			var apps []object
			for n := range o.apps / teams {
				a := teamApp(fmt.Sprint("team", team), shapeOf(team), n, version)
				if o.isReal || version < teamVersions {
					a["instances"] = 0
				}
				if o.stopKubernetes != nil {
					delete(a, "container") // Nothing provisions volumes there.
				}
				apps = append(apps, a)
			}

			body, err := o.do(http.MethodPut, "/v2/apps?partialUpdate=false", apps)
			if err != nil {
				return err
			}

			// The apps keep waiting without their deployment, which would never finish.
			if shapeOf(team) == shapeWaiting && apps[0]["instances"] != 0 {
				var d struct{ DeploymentID string }
				_ = json.Unmarshal(body, &d) // The next request fails without an ID.
				if _, err := o.do(http.MethodDelete, "/v2/deployments/"+d.DeploymentID+"?force=true", nil); err != nil {
					return err
				}
			}
		}

		if err := o.awaitDeployments(); err != nil {
			return err
		}
	}
	return nil
}

func (o *office) createPods() error {
	for n := range o.apps / teams {
		pod := twoContainerPod(fmt.Sprintf("/team%d/pods/pod%d", n%teams, n), o.instances(2), 1)
		if _, err := o.do(http.MethodPost, "/v2/pods", pod); err != nil {
			return err
		}
		if (n+1)%postBatch != 0 {
			continue
		}
		if err := o.awaitDeployments(); err != nil {
			return err
		}
	}
	return nil
}

func (o *office) createJobs() error {
	for n := range o.apps / 3 {
		path, chronosJob := "/scheduler/iso8601", object{"name": fmt.Sprint("etl", n), "command": "report", "cpus": 0.1, "mem": 32}
		if n%5 == 0 {
			chronosJob["schedule"] = "R/2099-01-01T00:00:00Z/P1D"
		} else {
			path, chronosJob["parents"] = "/scheduler/dependency", []string{fmt.Sprint("etl", n-1)}
		}

		_, chronosErr := o.do(http.MethodPost, path, chronosJob)
		_, err := o.do(http.MethodPost, "/v0/scheduled-jobs", yearlyJob(fmt.Sprintf("team%d.job%d", n%teams, n), 1))
		if err := errors.Join(chronosErr, err); err != nil {
			return err
		}
	}
	return nil
}

// createShop creates the group that has the same size in every estate. The deployment of /shop/stuck never finishes.
func (o *office) createShop() error {
	var apps []object
	for n := range shopApps {
		apps = append(apps, webApp(fmt.Sprint("/shop/web", n), n, 1))
	}
	if o.isReal {
		apps = []object{app("/shop/web1", 1)}
		apps[0]["cmd"] = "echo started; exec sleep 10000"
	}

	_, appsErr := o.do(http.MethodPut, "/v2/apps", append(apps, app("/other", 0), app("/writes", 0)))
	_, podErr := o.do(http.MethodPost, "/v2/pods", twoContainerPod("/shop/pod", o.instances(2), 1))
	_, jobErr := o.do(http.MethodPost, "/v0/scheduled-jobs", yearlyJob("shop.report", 1))
	_, workflowErr := o.do(http.MethodPost, "/v1/workflows", failingWorkflow("shop.flow"))
	if err := errors.Join(appsErr, podErr, jobErr, workflowErr); err != nil {
		return err
	}
	if err := o.awaitDeployments(); err != nil {
		return err
	}

	_, err := o.do(http.MethodPost, "/v2/apps", unplaceableApp("/shop/stuck", 1, 0))
	return err
}

// instances returns the given number, or 0 if tasks are real processes.
func (o *office) instances(simulated int) int {
	if o.isReal {
		return 0
	}
	return simulated
}

// files returns the number of files in a directory of definitions.
func (o *office) files() int { return o.apps / 3 }

// writeFiles writes the definitions that the rows name. Of ten files in a project, one is a pod and one is a job. The directories
// "apps" lack the jobs.
func (o *office) writeFiles() error {
	edited, _ := json.Marshal(webApp("/shop/web1", 1, 2)) // The definition can be encoded.
	members := app("/shop/members", 3)
	members["cmd"] = "echo $STADION_MEMBER; exec sleep 1000"
	members["container"] = webApp("/shop/members", 19, 1)["container"]

	files := map[string]any{
		"members.json":  members,
		"wide.json":     app("/shop/wide", 100),
		"web1.json":     webApp("/shop/web1", 1, 1),
		"api.json":      webApp("/shop/api", 1, 1),
		"database.json": webApp("/shop/data/db", 19, 1),
		"pair.json":     twoContainerPod("/shop/pair", 2, 1),
		"job.json":      yearlyJob("shop.new", 1),
		"workflow.json": failingWorkflow("shop.steps"),
		"editor.form":   url.Values{"json": {string(edited)}}.Encode(),
	}

	for version := 1; version <= 2; version++ {
		files[fmt.Sprintf("canaries-%d.json", version)] = canaryApps(version)
	}

	shape := shapeOf(0)
	if shape == shapeWaiting {
		shape = shapeFlat // A release must be able to finish.
	}
	for dir, version := range map[string]int{"apps-1": 1, "apps-2": 2, "project-1": 1, "project-edited": 1, "project-2": 3} {
		for n := range o.files() {
			name := fmt.Sprintf("%s/part%d/file%d.json", dir, n/filesPerDir, n)
			switch k := n - n/10*2; { // The apps are numbered without gaps, because each may depend on the one before it.
			case n%10 < 8:
				files[name] = teamApp("project", shape, k, version)
			case n%10 == 8:
				files[name] = twoContainerPod(fmt.Sprint("/project/pods/pod", n), 2, version)
			case strings.HasPrefix(dir, "project"):
				files[name] = yearlyJob(fmt.Sprint("project.job", n), version)
			}
		}
	}
	files["project-edited/part0/file2.json"] = teamApp("project", shape, 2, 2)

	for name, content := range files {
		if err := o.write(name, content); err != nil {
			return err
		}
	}
	return nil
}

// canaryApps returns the apps of a large group, and one app beside that group.
func canaryApps(version int) []object {
	apps := []object{app("/shop/canaries/outsider", 1)}
	for n := range largeGroupApps {
		apps = append(apps, app(fmt.Sprint("/shop/canaries/group/app", n), 1))
	}

	for _, a := range apps {
		a["env"] = object{"VERSION": fmt.Sprint(version)}
	}
	return apps
}

// write creates a file in the working directory of the commands. Content other than a string is written as JSON.
func (o *office) write(name string, content any) error {
	text, isString := content.(string)
	if !isString {
		encoded, err := json.MarshalIndent(content, "", "  ")
		if err != nil {
			return err
		}
		text = string(encoded)
	}

	path := filepath.Join(o.home, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o600)
}

// change edits a suspended app. A real cluster rarely responds from caches that nothing has invalidated.
func (o *office) change(id string) error {
	_, err := o.do(http.MethodPut, "/v2/apps"+id+"?force=true", object{"cmd": fmt.Sprint("sleep ", time.Now().UnixNano())})
	return err
}
