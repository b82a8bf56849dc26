package cli

import "testing"

func TestRollbackNamesAnEarlierChangeThatItUndoes(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("web.json", `{"id":"/shop/web","cpus":0.01,"mem":16,"cmd":"test -z \"$BAD\" && exec sleep 1000"}`)
	s.run("stadion deploy web.json --steady 1s", 0)
	s.run("stadion set /shop/web env.GOOD=1 --steady 2m --wait=false", 0)

	const undone = `v2 by \S+ \(env.GOOD\) and v3 by \S+ \(env.BAD\)`
	s.run("stadion set /shop/web env.BAD=1 --force", 1, `has undone `+undone)
	s.run("stadion why /shop/web", 0, `has undone `+undone)
	s.run("stadion history /shop/web", 0, `undoes `+undone, `v3 +Failed +changed env.BAD`, `cause: .*code 1`, `failed task: \w+`)

	s.run("stadion show /shop@$(stadion history /shop/web -o name | sed -n 2p) --definition", 0, `"BAD"`)
	s.run("stadion show /shop@v1", 2, `has no version v1`)
}
