package cli

import (
	"regexp"
	"testing"
)

// shopFiles defines two independent apps and a job in a group that is named after a domain.
const shopFiles = `
{"id":"/shop.example/web","cmd":"echo web ${var.text}; exec sleep 999","cpus":0.01,"mem":16}
{"id":"/shop.example/worker","cmd":"${var.worker}","cpus":0.01,"mem":16}
{"id":"/shop.example/report","run":{"cmd":"echo report ${var.text}","cpus":0.01,"mem":32}}`

func deployShop(text, worker string) string {
	return "stadion deploy shop.json --steady 1s --var text=" + text + " --var 'worker=" + worker + "'"
}

func TestGroupCoversItsJobs(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("shop.json", shopFiles)
	s.run(deployShop("one", "sleep 999"), 0, `/shop.example/report is created`)
	s.run("stadion run /shop.example/report && stadion show /shop.example", 0, `^/shop.example/web `,
		`^/shop.example/report +Succeeded`, `!metronome`)
	s.run("stadion logs /shop.example", 0, `^/shop.example/web \w+ web one$`, `^/shop.example/report report one$`)
	s.run("stadion show /shop.example --definition | stadion deploy - --diff", 0)

	const showJob = "stadion show /shop.example/report --definition"
	s.run(deployShop("two", "sleep 998")+" --canary 1", 0, `report will be replaced when`, `stadion promote /shop.example `)
	s.run("stadion rollback /shop.example --steady 0s && "+showJob, 0, `report one`)

	s.run(deployShop("three", "sleep 997")+" --canary 1", 0)
	s.run("stadion promote /shop.example --steady 1s && "+showJob, 0, `report has its new definition`, `report three`)
	s.run("stadion rollback /shop.example --steady 0s && "+deployShop("one", "sleep 999")+" --diff", 0)

	s.run("stadion delete /shop.example/web /shop.example/worker --yes && stadion cluster api DELETE /v2/groups/shop.example", 0)
	s.run("stadion list --groups && stadion why /shop.example", 0, `^/shop.example +0 +1$`, `1 job`)
	s.run("stadion delete /shop.example --yes && stadion job list", 0, `Deletes the job /shop.example/report`, `No jobs`)
}

func TestTaskListOfGroupShowsItsRuns(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("report.json", `{"id":"/shop/report","run":{"cmd":"sleep 999","cpus":0.01,"mem":32}}`)
	s.run("stadion deploy report.json && stadion cluster api POST /v1/jobs/shop.report/runs", 0)
	s.until("stadion task list /shop", `/shop/report +\w+ +Running`)
	s.run("stadion task list /shop", 0, `!No tasks`)
	s.run("stadion task list /shop --host elsewhere", 0, `No tasks`)
	s.run("stadion task list /shop -o name", 0, `!report`) // "stadion task kill" rejects the task of a run.
}

func TestPartialReleaseCanBeUndone(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("shop.json", shopFiles)
	s.run(deployShop("one", "sleep 999"), 0)

	s.write("new.json", `{"id":"/shop.example/new","cmd":"sleep 999","cpus":0.01,"mem":16}`)
	failed := s.start(deployShop("two", "exit 1")+" new.json").
		expectExit(1, `jobs were not saved\.`, `has changed /shop.example/new, /shop.example/web\.`)

	undo := regexp.MustCompile(`Undo it: (.*)`).FindStringSubmatch(failed.all.String())
	if undo == nil {
		t.Fatal("the output has no command that undoes the release")
	}
	for range 2 { // The second run changes nothing.
		s.run(undo[1]+" --steady 0s && "+deployShop("one", "sleep 999")+" --diff --prune /shop.example", 0)
	}
}
