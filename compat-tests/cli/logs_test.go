package cli

import "testing"

// requestFiles defines two apps that take turns in handling a request, and then log more lines than the default of --tail.
const requestFiles = `
{"id":"/shop/web","cpus":0.01,"mem":16,
 "cmd":"echo 2026-01-31T12:00:01.1Z r7 one; echo 2026-01-31T12:00:03.1Z r7 three >&2; seq 150; exec sleep 999"}
{"id":"/shop/pay","cpus":0.01,"mem":16,
 "cmd":"echo 2026-01-31T12:00:02.1Z r7 two; echo ' at Pay.charge'; seq 150; exec sleep 999"}`

func TestLogOfGroupHasAllLinesOfRequest(t *testing.T) {
	s, url := startServerAndShell(t)
	s.write("shop.json", requestFiles)
	s.run("stadion deploy shop.json"+wait, 0)
	s.until("stadion logs /shop", `(?s)^/shop/\w+ \w+ 150$.*^/shop/\w+ \w+ 150$`)

	s.run("stadion logs /shop | grep r7", 0, `r7 one\n/shop/pay .* r7 two\n/shop/web .* r7 three$`, `!omitted`)

	// A user who asks for the last lines gets exactly those, so a note would not change the answer. A search that --tail cuts short
	// looks complete, so it needs the note.
	s.run("stadion logs /shop --tail 100 | grep r7", 0, `r7 three$`, `!r7 one`, `!omitted`)
	s.run("stadion logs /shop --grep 1 --tail 3 | cat", 0, `are omitted\. Narrow the search or the period, or raise --tail`)

	s.run("stadion logs /shop --grep r7", 0, `r7 one\n/shop/pay .* r7 two\n/shop/pay \w+  at Pay.charge\n/shop/web .* r7 three$`,
		`!omitted`, `!may view`)

	token := s.run(`stadion token create web --permission "view /shop/web"`, 0)
	s.run("STADION_TOKEN="+token+" STADION_URL="+url+" stadion logs /shop --grep r7", 0,
		`r7 one$`, `only the apps and jobs that you may view`, `!(?i)pay`)

	s.run("stadion restart /shop/pay --yes"+wait, 0)
	s.until("stadion logs /shop/pay", `omits 1 terminated task`)
	s.run("stadion logs /shop/pay --grep r7", 0, `^\w{5}\.1 .* r7 two$`)
	s.run("stadion logs /shop | grep r7", 0, `^/shop/pay \w{5}\.1 .* r7 two$`)
}
