package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

var windowsClient = flag.String("cli.windows", "", "Absolute path of the client for Windows, which then runs under Wine")

// newWineShell returns a shell in which "stadion" is the client for Windows.
func newWineShell(t *testing.T) *shell {
	if *windowsClient == "" {
		t.Skip("needs the client for Windows: make test-long LONG=platforms")
	}
	harness.RequireProgram(t, "wine")

	s, home := &shell{T: t, dir: t.TempDir()}, t.TempDir()
	s.env = []string{"PATH=" + s.dir + ":" + os.Getenv("PATH"), "HOME=" + home, "LANG=C.UTF-8", "TERM=xterm", "WINEDEBUG=-all"}
	s.write("stadion", fmt.Sprintf("#!/bin/sh\nexec wine %q \"$@\"\n", filepath.Join(s.dir, "stadion.exe")))
	s.run("chmod +x stadion && cp "+*windowsClient+" stadion.exe", 0)

	// Go reads random bytes from a library that Wine 8 lacks. This one forwards the call to an older function with the same signature.
	s.write("random.def", "LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n")
	s.run("as -o empty.o </dev/null && objcopy -O pe-x86-64 empty.o && mkdir -p ~/.wine/drive_c/windows/system32 && "+
		"ld -m i386pep --shared -e 0 -o ~/.wine/drive_c/windows/system32/bcryptprimitives.dll empty.o random.def", 0)

	// Wine's services would otherwise start with each command, and keep its output open.
	t.Cleanup(func() { harness.Run(t, "", "env", "HOME="+home, "sh", "-c", "wineserver -k; wineserver -w") })
	harness.Run(t, "", "env", "HOME="+home, "sh", "-c", "{ wineserver -p && wineboot; } >/dev/null 2>&1")
	return s
}

// TestWindowsClient runs the everyday commands with the paths and line breaks of Windows. The server crashes during a release.
func TestWindowsClient(t *testing.T) {
	s := newWineShell(t)
	s.write("key", strings.Repeat("A", 43)+"=")
	server := harness.StartCluster(t, harness.ClusterOptions{ServerFlags: []string{"--http_credentials=ben:s3cret",
		"--secrets_key_file", filepath.Join(s.dir, "key"), "--secrets_on_open_mesos", "--task_exec"}}).Nodes[0]
	server.Process().Ready()

	s.run("stadion version", 0, `windows/amd64`)
	s.terminal("stadion login " + server.URL).await("User:").press("ben\r").await("Password:").press("s3cret\r").expectExit(0)
	s.run("stadion context show", 0, `ben`)

	s.run("mkdir -p 'my project/apps'", 0)
	for name, text := range map[string]string{
		"apps/web.yaml": "id: /shop/web\ncpus: 0.1\nmem: 32\nenv: {PRICE: \"${var.price}\"}\ncmd: |\n" +
			"  test $PRICE != free || exit 7\n  echo costs $PRICE €\n  exec sleep 1000\n",
		"apps/report.json": `{"id": "shop.report",` + "\n" + `"run": {"cmd": "echo sold", "cpus": 0.1, "mem": 32, "disk": 0}}`,
		"values.yaml":      "price: twelve\n",
	} {
		s.write("my project/"+name, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))
	}

	const project = ` '.\my project\apps' --var-file '.\my project\values.yaml'`
	s.run("stadion validate"+project, 0)
	s.run("stadion deploy"+project, 0)
	s.run("stadion list", 0, `/shop/web +Running`)
	s.run("stadion logs web", 0, `costs twelve €$`)
	s.run("echo hello | stadion exec /shop/web -- sh -c 'cat; exit 5'", 5, `^hello$`)
	s.run("stadion run shop.report --wait && stadion logs shop.report", 0, `sold`)
	s.run("stadion run --from /shop/web -- printenv PRICE", 0, `^twelve$`)
	s.run("printf hunter2 | stadion secret set shop/db && stadion secret list", 0, `shop/db`, `!hunter2`)
	s.run("stadion set /shop/web env.PRICE=free", 1, `rolled back`)
	s.run("stadion why web", 0, `code 7`)

	release := s.start("stadion set /shop/web env.PRICE=nine")
	s.until("stadion logs web", `costs nine`)
	server.Process().Kill()
	s.run("stadion list", 6)
	server.Start()
	release.expectExit(0)

	s.run("stadion rollback /shop/web --yes"+wait+" && stadion show web --definition", 0, `"PRICE": "twelve"`)
	s.run("stadion scale /shop/web 2"+wait+" && stadion history web", 0, `ben`)
	s.run(`stadion backup 'my project\backup' && test -s 'my project/backup'`, 0)
	s.run("stadion delete /shop --yes --force && stadion context delete default", 0)
	s.run("stadion list --server "+server.URL, 4)
}
