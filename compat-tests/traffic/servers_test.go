package traffic

import (
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// The rows in this file release real servers, which ".ci/setup release-traffic" installs.

// realServer is a program whose versions differ in the variables VERSION and FAULT.
type realServer struct {
	name     string
	programs []string
	cmd      string      // finds the directory testdata in FILES
	prepare  func(*site) // may be nil
	releases []realRelease
}

type realRelease struct {
	fault string
	cause string // matches the reason for the failure; empty for a good version
	flags []string
}

var realServers = []realServer{
	{name: "gunicorn", programs: []string{"gunicorn"},
		cmd:      `PYTHONDONTWRITEBYTECODE=1 exec gunicorn --pythonpath "$FILES" --workers 2 --bind $HOST:$PORT0 wsgi:app`,
		releases: []realRelease{{fault: "good"}, {fault: "raises", cause: failedRequests}}},
	{name: "node", programs: []string{"node"}, cmd: `exec node "$FILES/server.js"`,
		releases: []realRelease{{fault: "good"}, {fault: "leaks", cause: noResponses}}},
	{name: "php", programs: []string{"nginx", "php-fpm8.2"}, cmd: `exec sh "$FILES/php.sh"`, prepare: addFastCGIPort,
		releases: []realRelease{{fault: "good"}, {fault: "wrong-root", cause: `4xx status.*--rollback=false`}}},
	{name: "jvm", programs: []string{"java", "javac"}, cmd: `exec java -Xmx64m -XX:TieredStopAtLevel=1 "$FILES/Server.java"`,
		prepare:  removeChecks,
		releases: []realRelease{{fault: "starts-slowly"}, {fault: "fifth-fails", cause: failedRequests}}},
	{name: "redis", programs: []string{"redis-server"}, prepare: useRedis,
		cmd: `[ $FAULT = good ] || PORT0=0; exec redis-server --bind $HOST --port $PORT0 --unixsocket socket --dbfilename $VERSION`,
		releases: []realRelease{{fault: "good"},
			{fault: "closed-port", cause: `does not accept connections`, flags: []string{"--timeout=30s"}}}},
}

func realServerRows() (rows []row) {
	for _, server := range realServers {
		for _, r := range server.releases {
			rows = append(rows, row{server.name + "-" + r.fault, long, func(s *site) { server.release(s, r) }})
		}
	}
	return rows
}

func (server realServer) release(s *site, r realRelease) {
	for _, program := range server.programs {
		harness.RequireProgram(s.t, program)
	}
	files, err := filepath.Abs("testdata")
	harness.NoError(s.t, err)

	define := func(v version, fault string) object {
		app := s.define(v, nil)
		maps.Copy(app, object{"cmd": server.cmd, "mem": 256, "env": object{"FILES": files, "VERSION": v.Name, "FAULT": fault}})
		return app
	}
	s.rate, s.instances = 10, 1
	if server.prepare != nil {
		server.prepare(s)
	}
	s.start(define(oldVersion, "good"))
	s.observe(3)

	output, code := s.deploy(define(newVersion, r.fault), r.flags...)
	s.t.Log(output)
	if r.cause == "" {
		s.wantExitCode(output, code, 0)
		s.wantMatch("the output of deploy", output, `Done after .* failed 0 of \d+ requests`)
		s.wantServedBy("new")
		s.wantNoFailures()
		return
	}

	s.wantExitCode(output, code, 1)
	s.wantMatch("the output of deploy", output, r.cause)
	s.awaitDeployments()
	s.wantOldTasks()
	s.wantServedBy("old")
}

func addFastCGIPort(s *site) {
	s.fields["portDefinitions"] = []object{{"port": 0, "name": "web"}, {"port": 0, "name": "fastcgi"}}
}

func removeChecks(s *site) { s.fields["healthChecks"] = []object{} }

// useRedis gives the site a TCP service port without checks, and turns its requests into commands.
func useRedis(s *site) {
	port := harness.NewPorts(s.t).Next(s.t)
	removeChecks(s)
	s.fields["portDefinitions"] = []object{{"port": port}}
	s.labels = object{"HAPROXY_GROUP": "external", "HAPROXY_0_MODE": "tcp"}
	s.send = func(testapp.Request, int) testapp.Result { return queryRedis(fmt.Sprint("127.0.0.1:", port)) }
}

// queryRedis reads the name of the database file, which is that of the version.
func queryRedis(address string) testapp.Result {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return testapp.Result{Err: err}
	}
	defer connection.Close()
	_ = connection.SetDeadline(time.Now().Add(testapp.DefaultTimeout)) // It fails only for a closed connection.

	fmt.Fprint(connection, "CONFIG GET dbfilename\r\nQUIT\r\n")
	reply, err := io.ReadAll(connection)
	if err != nil {
		return testapp.Result{Err: err}
	}

	lines := strings.Fields(string(reply))
	if len(lines) != 6 {
		return testapp.Result{Err: fmt.Errorf("unexpected reply %q", reply)}
	}
	return testapp.Result{Version: lines[4]}
}
