package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"stadion/core"
)

func teamRules(t *testing.T) *Rules {
	t.Helper()
	rs := &Rules{groups: map[string][]string{}}
	for _, line := range []string{"admin * /", "alice * /shop", "alice * /jobs/shop", "bob * /shop-eu", "bob * /bank",
		"carol *  /shop", "carol privileged /shop"} {
		if err := rs.parseLine(line); err != nil {
			t.Fatal(err)
		}
	}
	return rs
}

// parseSpec returns an app, or a pod if the fields include containers.
func parseSpec(t *testing.T, fields string) core.RunSpec {
	t.Helper()
	var spec core.RunSpec = &core.App{ID: "/shop/web"}
	if strings.Contains(fields, `"containers"`) {
		spec = &core.Pod{ID: "/shop/web"}
	}
	if err := json.Unmarshal([]byte("{"+fields+"}"), spec); err != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	return spec
}

func persistentVolumes(name string) (core.PathID, error) {
	if name == "unknown" {
		return "", errors.New("offline")
	}
	return map[string]core.PathID{"of-bank": "/bank/db", "of-shop": "/shop/db", "of-root": "/db"}[name], nil
}

func kindOf(err error) string {
	if e, ok := errors.AsType[*core.Error](err); ok {
		return map[core.ErrorKind]string{core.Forbidden: "403", core.Invalid: "422", core.Unavailable: "503"}[e.Kind]
	}
	return fmt.Sprint(err)
}

func parameter(pair string) string {
	key, value, _ := strings.Cut(pair, " ")
	return fmt.Sprintf(`"container":{"docker":{"parameters":[{"key":%q,"value":%q}]}}`, key, value)
}

func volume(fields string) string { return `"container":{"volumes":[{` + fields + `}]}` }

func TestPrivilegedFeaturesNeedThePermission(t *testing.T) {
	privileged := []string{`"container":{"docker":{"privileged":true}}`,
		volume(`"hostPath":"/var/run"`), volume(`"hostPath":"d/../../other"`), volume(`"external":{"name":"/etc"}`),
		volume(`"external":{"name":"v","options":{"dvdi/driver":"local","dvdi/device":"/"}}`),
		`"container":{"linuxInfo":{"seccomp":{"unconfined":true}}}`,
		`"container":{"linuxInfo":{"ipcInfo":{"mode":"SHARE_PARENT"}}}`,
		`"networks":[{"name":"container:db"}]`, volume(`"external":{"name":"size=1,name=bank.db"}`), parameter("volume name=bank.db:/d"),
		`"labels":{"STADION_PRIORITY_CLASS":"system-node-critical"}`, `"labels":{"iam.amazonaws.com/role":"admin"}`,
		`"fetch":[{"uri":"file:///etc/shadow"}]`, `"fetch":[{"uri":"/etc/shadow"}]`,
		`"containers":[],"volumes":[{"host":"/"}]`, `"containers":[],"linuxInfo":{"ipcInfo":{"mode":"SHARE_PARENT"}}`,
		`"containers":[{"linuxInfo":{"seccomp":{"unconfined":true}}}]`, `"containers":[{"artifacts":[{"uri":"/a"}]}]`,
		`"fetch":[{"uri":"http://h/a","destPath":"d/../../a"}]`, `"container":{"docker":{"image":"--privileged"}}`,
		`"containers":[{"artifacts":[{"uri":"http://h/a","destPath":"../a"}]}]`,
		volume(`"containerPath":"../a","secret":"s"`), volume(`"containerPath":"/../a","hostPath":"d"`),
		`"containers":[{"volumeMounts":[{"mountPath":"../a"}]}]`,
		parameter("log-opt syslog-address=unix:///var/run/docker.sock"),
		`"containers":[],"labels":{"STADION_PRIORITY_CLASS":"high"}`}
	for _, p := range []string{"privileged true", "privileged 1", "privileged ", "cap-add SYS_ADMIN", "pid host",
		"ipc host", "ipc container:db", "uts host", "userns host", "network container:db", "volume /:/host",
		"volume ./x:/x", "volumes-from db", "device /dev/sda", "mount type=bind,src=/,dst=/h", "env-file /etc/shadow",
		"mount type=tmpfs,Type=bind,src=/,dst=/h", "security-opt seccomp=unconfined", "oom-score-adj -1000",
		"label container.apparmor.security.beta.kubernetes.io/app=unconfined", "volume=/:/h:ro x", "future-option x"} {
		privileged = append(privileged, parameter(p))
	}
	ordinary := []string{`"cmd":"x"`, volume(`"hostPath":"d/part"`), `"labels":{"prometheus.io/scrape":"true"}`,
		`"fetch":[{"uri":"http://h/a","destPath":"d/a..b"}]`, volume(`"containerPath":"/etc/a","hostPath":"d"`),
		parameter("log-opt syslog-address=unix:///dev/log"), parameter("log-opt gelf-address=udp://h:12201"),
		`"fetch":[{"uri":"https://example.com/a"},{"uri":"file:///etc/docker.tar.gz"}]`,
		`"containers":[{"linuxInfo":{"ipcInfo":{"mode":"SHARE_PARENT"}}}],"volumes":[{"host":"d"}]`}
	for _, p := range []string{"privileged false", "cap-drop ALL", "ipc private", "hostname web", "volume /cache",
		"security-opt no-new-privileges", "mount type=tmpfs,dst=/t", "log-driver none", "label a=b"} {
		ordinary = append(ordinary, parameter(p))
	}
	rules := teamRules(t)
	for want, list := range map[string][]string{"403": privileged, "<nil>": ordinary} {
		for _, fields := range list {
			spec := parseSpec(t, fields)
			if got := kindOf(rules.ActorFor("alice").CheckSpec(nil, spec, persistentVolumes)); got != want {
				t.Errorf("%s: %s, want %s", fields, got, want)
			}
			for _, actor := range []*Actor{rules.ActorFor("carol"), rules.ActorFor("admin"), (*Rules)(nil).ActorFor("alice")} {
				if err := actor.CheckSpec(nil, spec, persistentVolumes); err != nil {
					t.Errorf("%s as %s: %v", fields, actor.Name, err)
				}
			}
		}
	}
}

// A definition can use the secrets and volumes of its own groups, and shared ones.
func TestSecretsAndVolumesBelongToGroups(t *testing.T) {
	cases := map[string]string{
		volume(`"external":{"name":"v","options":{"capability":{},"nodeStageSecret":{"key":"bank/db"}}}`): "422"}
	for want, sources := range map[string]string{
		"<nil>": "shop.db/key shop.web.tls/key shop-db/key shop/key registry/key banking/key key /shop/db shop/web/key " +
			"vault:shop/db@key vault:shop@key vault:smtp@key vault:banking@key",
		"422": "bank.db/key shop.api.db/key bank-db/key bank/key shop-eu-db/key /bank/db shop/api/key shop/../bank/db " +
			"vault:bank/db@key vault:bank/db@x/../../shop/y kubernetes:bank.db/key jobs.shop.db/key " +
			"bank /bank-db /bank.db Bank/db bank.db@key kubernetes:/bank vault:bank@key file:bank-db bank@a:b",
	} {
		for source := range strings.FieldsSeq(sources) {
			cases[`"secrets":{"s":{"source":"`+source+`"}}`] = want
			cases[`"containers":[],"secrets":{"s":{"source":"`+source+`"}}`] = want
		}
	}
	for want, names := range map[string]string{"<nil>": "shop.data shop-data media of-shop nfs.example.com#share",
		"422": "bank.data bank-data of-bank of-root", "503": "unknown"} {
		for name := range strings.FieldsSeq(names) {
			cases[volume(`"external":{"name":"`+name+`"}`)], cases[parameter("volume "+name+":/data")] = want, want
		}
	}
	for fields, want := range cases {
		for _, user := range []string{"alice", "admin"} {
			got := kindOf(teamRules(t).ActorFor(user).CheckSpec(nil, parseSpec(t, fields), persistentVolumes))
			if got != want {
				t.Errorf("%s as %s: %s, want %s", fields, user, got, want)
			}
		}
	}
}

func TestStoredDefinitionsCanBeScaledButNotChanged(t *testing.T) {
	rules := teamRules(t)
	for feature, want := range map[string]string{
		volume(`"hostPath":"/"`): "403", `"secrets":{"s":{"source":"bank.db/key"}}`: "422"} {
		version := func(cmd string, instances, port int) core.RunSpec {
			return parseSpec(t, fmt.Sprintf(`%s,"cmd":%q,"instances":%d,"networks":[{"mode":"host"}],
				"portDefinitions":[{"port":%d}]`, feature, cmd, instances, port))
		}
		stored := version("a", 1, 10000)
		if got := rules.PrivilegedSpecFields(stored); len(got) != 1 {
			t.Errorf("%s: reported fields %q", feature, got)
		}
		for _, c := range []struct {
			user string
			spec core.RunSpec
			want string
		}{{"alice", version("a", 3, 10000), "<nil>"}, {"alice", version("a", 3, 0), "<nil>"},
			{"alice", parseSpec(t, `"cmd":"b"`), "<nil>"}, {"alice", version("b", 1, 10000), want},
			{"carol", version("b", 1, 10000), "<nil>"}} {
			if got := kindOf(rules.ActorFor(c.user).CheckSpec(stored, c.spec, persistentVolumes)); got != c.want {
				t.Errorf("%s as %s: %s, want %s: %+v", feature, c.user, got, c.want, c.spec)
			}
		}
	}
}

// A job must not give a user a secret that the user could not put into an app.
func TestSecretsOfAJobsGroup(t *testing.T) {
	rules, err := ReadRules(writeTempFile(t, "alice * /shop\nbatch * /jobs\n"))
	if err != nil {
		t.Fatal(err)
	}
	for source, users := range map[string]string{"shop/db": "alice", "file:shop@db": "alice", "vault:/shop/db@key": "alice",
		"kubernetes:shop.db/key": "alice", "shop-db/key": "alice", "/jobs/db": "batch", "shared": "alice batch", "/bank/db": ""} {
		job := &core.Job{Key: "metronome/shop.report", Task: &core.JobTask{Secrets: map[string]core.Secret{"s": {Source: source}}}}
		for _, user := range []string{"alice", "batch"} {
			actor := rules.ActorFor(user)
			want := strings.Contains(users, user)
			if err := actor.CheckJob(nil, job, nil); (err == nil) != want {
				t.Errorf("CheckJob() for %s with %s = %v, want it to be allowed: %t", user, source, err, want)
			}
			if err := actor.CheckJobCommand(Exec, job.Key.Path(), job.Apps()[0]); users != "" && (err == nil) != want {
				t.Errorf("CheckJobCommand() for %s with %s = %v, want it to be allowed: %t", user, source, err, want)
			}
		}
	}
}

// A job must not give a user a volume that the user could not put into an app.
func TestVolumesOfAJobsGroup(t *testing.T) {
	rules, err := ReadRules(writeTempFile(t, "alice * /shop\nbatch * /jobs\n"))
	if err != nil {
		t.Fatal(err)
	}
	ownerOf := func(name string) (core.PathID, error) {
		return map[string]core.PathID{"claim": "/bank/db", "shop-claim": "/shop-eu/db"}[name], nil
	}

	for name, users := range map[string]string{"shop.uploads": "alice", "shop-uploads": "alice", "shop-Up_loads": "alice",
		"jobs.cache": "batch", "shared": "alice batch", "bank.uploads": "", "shop.web.uploads": "", "claim": "", "shop-claim": ""} {
		app := parseSpec(t, parameter("volume "+name+":/data")).(*core.App)
		job := &core.Job{Key: "metronome/shop.report", Task: &core.JobTask{Container: app.Container}}

		for _, user := range []string{"alice", "batch"} {
			actor := rules.ActorFor(user)
			want := strings.Contains(users, user)
			if err := actor.CheckJob(nil, job, ownerOf); (err == nil) != want {
				t.Errorf("CheckJob() for %s with %s = %v, want it to be allowed: %t", user, name, err, want)
			}
			if err := actor.CheckJobCommand(Exec, job.Key.Path(), job.Apps()[0]); users != "" && (err == nil) != want {
				t.Errorf("CheckJobCommand() for %s with %s = %v, want it to be allowed: %t", user, name, err, want)
			}
		}
	}
}

func TestLookalikeGroupGetsNoVolumeOfAnotherTeam(t *testing.T) {
	rules := teamRules(t)
	err := rules.parseLine("bob * /shop.eu")
	if err != nil {
		t.Fatal(err)
	}
	for name, owner := range map[string]core.PathID{"shop-eu-data": "/shop-eu/db", "shop.eu.data": "/shop.eu/db"} {
		for _, id := range []core.PathID{owner, "/shop/eu/db"} {
			if got := rules.isInScope(id, reference{name: name, isVolume: true}); got != (id == owner) {
				t.Errorf("%s may use %s: %t", id, name, got)
			}
		}
	}
}

func TestLookalikeAppGetsNoSecretOfAnotherTeam(t *testing.T) {
	rules := teamRules(t)
	for _, source := range []string{"bank.api.db/key", "kubernetes:bank.api.db/key", "/bank/api/db", "bank.api/db@key"} {
		if rules.isInScope("/bank.api", reference{name: source}) {
			t.Errorf("/bank.api may use %s, which belongs to /bank/api", source)
		}
	}
}
