package cli

import "testing"

func TestPruningKeepsDependencies(t *testing.T) {
	s, _ := startServerAndShell(t)
	const idle = `"cmd":"sleep 999","instances":0`
	const task = `"run":{"cmd":"true","cpus":0.1,"mem":32}`
	s.write("old.json", `{"id":"/shop/cache",`+idle+`,"dependencies":["/shop/disk"]} {"id":"/shop/disk",`+idle+`}
		{"id":"/shop/shared",`+idle+`} {"id":"/blog/web",`+idle+`,"dependencies":["/shop/shared"]}
		{"id":"/shop/queues/only",`+idle+`} {"id":"/shop/workers/old",`+idle+`} {"id":"/shop/target",`+idle+`}
		{"id":"/shop/former",`+idle+`} {"id":"/shop/api",`+idle+`,"dependencies":["/shop/former"]}
		{"id":"shop.parent",`+task+`} {"id":"shop.step",`+task+`} {"id":"shop.unused",`+task+`}
		{"id":"blog.flow","steps":[{"id":"first","job":"shop.step"}]}`)
	s.write("new.json", `{"id":"/shop/api",`+idle+`,"dependencies":["shop/cache","/shop/queues","/shop/workers"]}
		{"id":"/shop/workers/new",`+idle+`}
		{"id":"/shop/sidecar",`+idle+`,"labels":{"STADION_BOUND_TO":"/shop/target"}}
		{"id":"shop.child","dependencies":[{"id":"shop.parent"}],`+task+`}`)
	s.run("stadion deploy old.json", 0)

	const deploy = "stadion deploy new.json --prune /shop --yes"
	s.run(deploy+" --strict", 2, "/shop/cache is not pruned, because /shop/api depends on it", "Found 7 warnings")
	s.run("stadion list", 0, "/shop/former", "!/shop/sidecar")

	s.run(deploy, 0)
	s.run("stadion list", 0, "/shop/cache", "/shop/disk", "/shop/shared", "/shop/queues/only", "/shop/target",
		"!/shop/former", "!/shop/workers/old")
	s.run("stadion job list", 0, "/shop/parent", "/shop/step", "!unused")
}

// Marathon adds no default port to the apps in a list.
func TestDeployingAListAgainAddsNoPort(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("apps.json", `[{"id":"/shop/worker","cmd":"sleep 998","instances":0},
		{"id":"/shop/db","role":"shop","cmd":"sleep 998","instances":0,"residency":{},
		 "container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}}]`)
	s.run("stadion cluster api PUT /v2/apps apps.json && stadion deploy apps.json --diff", 0)

	s.run("sed -i s/998/999/ apps.json && stadion deploy apps.json", 0)
	s.run("stadion show /shop/db --definition", 0, "sleep 999", `!"port"`)
	s.run("stadion show /shop/worker --definition", 0, `"port"`)
}

func TestVolumeWithoutRoleGetsARemedy(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("db.json", `{"id":"/shop/db","cmd":"sleep 999",
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"size":1}}]}}`)
	s.run("stadion deploy db.json", 2, `set "role" to the name of the top-level group`)
}
