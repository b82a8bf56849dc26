package cli

import "testing"

func TestPlansOfEmptyGroups(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("empty.json", `{"id":"/empty","apps":[]}`)
	s.run("stadion deploy empty.json"+wait, 0, `production: Creates the group /empty\.`, `!No changes`)
	s.run("stadion deploy empty.json"+wait, 0, `No changes`)
	s.run("stadion delete /empty --yes --wait", 0, `Deletes the group /empty\.`)

	s.write("team.yaml", "id: /team\nenforceRole: true")
	s.run("stadion validate team.yaml --strict", 0, `the group /team is valid`)
	s.run("stadion deploy team.yaml"+wait+" && stadion cluster api /v2/groups/team", 0, `Creates the group /team\.`,
		`"enforceRole": true`)
	s.write("web.json", app("/team/web", ""))
	s.run("stadion deploy web.json"+wait+" && stadion deploy team.yaml --dry-run", 0, `No changes`, `!Deletes`)
}

func TestScalePlanStatesTheChangeOnce(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("web.json", app("/web", ""))
	s.run("stadion deploy web.json"+wait, 0)
	s.run("stadion scale /web 3 --dry-run", 0, `^production: Scales /web from 1 to 3\.`, `!→`)
}
