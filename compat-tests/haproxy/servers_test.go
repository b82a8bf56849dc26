package haproxy

import (
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// realServer is a web server that runs the app in testdata. The app has the same paths in every language:
//
//	/reject   responds with 413 without reading the body
//	/away     redirects
//	/events   sends an event, and a second one 1.5 seconds later
//	/wait?N   waits for N milliseconds
//	/order    appends the body to the file in $ORDERS
//
// The last two and all other paths respond with the method, the target, and the length and MD5 hash of the body.
type realServer struct {
	name   string
	isLong bool
	cells  func() []cell

	// command starts the server in a directory with the files of testdata. PORT stands for its port, and UPSTREAM for the address of
	// the app in Go. Without a command, the app in Go is the server.
	command string
	config  string // the content of the file "config", with the same placeholders
}

const (
	java = "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

	nginxConfig = `daemon off; pid pid; error_log stderr; events {}
http {
  access_log off; client_body_temp_path body; proxy_temp_path proxy; client_max_body_size 1m; keepalive_timeout %d;
  server { listen 127.0.0.1:PORT; location / { proxy_pass http://UPSTREAM; proxy_buffering off; } }
}`
	apacheConfig = `LoadModule mpm_prefork_module /usr/lib/apache2/modules/mod_mpm_prefork.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
LoadModule php_module /usr/lib/apache2/modules/libphp8.2.so
Listen 127.0.0.1:PORT
ServerName localhost
PidFile pid
ErrorLog errors
User nobody
Group nogroup
MaxRequestWorkers %d
AliasMatch .* ${PWD}/app.php
SetHandler application/x-httpd-php
php_admin_value post_max_size 64M
`
)

func realServers() []realServer {
	const (
		nginx    = "nginx -p . -c config"
		apache   = "apache2 -DFOREGROUND -d . -f config"
		gunicorn = "gunicorn --bind 127.0.0.1:PORT app "
		uwsgi    = "uwsgi_python3 --master --processes 4 --disable-logging --wsgi-file app.py "
		tomcat   = java + " -cp /usr/share/java/tomcat10-embed-core.jar:/usr/share/java/tomcat10-annotations-api.jar App.java PORT"
	)
	common := func(more ...cell) func() []cell {
		return func() []cell { return append(serverCells(), more...) }
	}
	only := func(cells ...cell) func() []cell { return func() []cell { return cells } }

	return []realServer{
		{name: "gunicorn", command: gunicorn + "--workers 2", cells: common(crowdCells()...)},
		{name: "nginx", command: nginx, config: fmt.Sprintf(nginxConfig, 75), cells: common(reloadCell())},
		{name: "node", command: "node app.js PORT", cells: common()},

		{name: "go", isLong: true, cells: common()},
		{name: "gthread", isLong: true, command: gunicorn + "--threads 4", cells: common(crowdCells()...)},
		{name: "uwsgi", isLong: true, command: uwsgi + "--http-socket 127.0.0.1:PORT", cells: common(burstCell())},
		{name: "uwsgi-keep", isLong: true, command: uwsgi + "--http11-socket 127.0.0.1:PORT", cells: common(crowdCells()...)},
		{name: "wsgiref", isLong: true, command: "python3 app.py PORT", cells: common()},
		{name: "puma", isLong: true, command: "puma -q -e production -b tcp://127.0.0.1:PORT app.ru", cells: common(crowdCells()...)},
		{name: "tomcat", isLong: true, command: tomcat, cells: common()},
		{name: "apache", isLong: true, command: apache, config: fmt.Sprintf(apacheConfig, 150), cells: common()},

		{name: "apache-8", isLong: true, command: apache, config: fmt.Sprintf(apacheConfig, 8), cells: crowdCells},
		{name: "gthread-recycled", isLong: true, command: gunicorn + "--workers 2 --threads 4 --max-requests 100", cells: loadCells},
		{name: "gthread-1s", isLong: true, command: gunicorn + "--threads 4 --keep-alive 1", cells: only(keepAliveCell(1))},
		{name: "nginx-1s", isLong: true, command: nginx, config: fmt.Sprintf(nginxConfig, 1), cells: only(keepAliveCell(1))},
		{name: "nginx-2s", isLong: true, command: nginx, config: fmt.Sprintf(nginxConfig, 2), cells: only(keepAliveCell(2))},
		{name: "nginx-5s", isLong: true, command: nginx, config: fmt.Sprintf(nginxConfig, 5), cells: only(keepAliveCell(5))},
	}
}

// start runs the server on the app's port until the test finishes.
func (r realServer) start(t *testing.T, a *app) {
	// The workers of Apache and nginx run as another user, who cannot enter the directories of t.TempDir.
	dir, err := os.MkdirTemp("", "stadion-haproxy-")
	harness.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	harness.NoError(t, os.Chmod(dir, 0o755))
	harness.NoError(t, os.CopyFS(dir, os.DirFS("testdata")))
	a.orders = filepath.Join(dir, "orders")
	harness.NoError(t, os.WriteFile(a.orders, nil, 0o600))
	harness.NoError(t, os.Chmod(a.orders, 0o666))

	s := (&rig{}).direct(t, a)
	if r.command == "" {
		s.serveHandler(0, a.serveInGo)
		return
	}

	upstream := httptest.NewServer(http.HandlerFunc(a.serveInGo))
	t.Cleanup(upstream.Close)
	placeholders := strings.NewReplacer("PORT", fmt.Sprint(a.ports[0]), "UPSTREAM", upstream.Listener.Addr().String())
	harness.NoError(t, os.WriteFile(filepath.Join(dir, "config"), []byte(placeholders.Replace(r.config)), 0o600))

	command := strings.Fields(placeholders.Replace(r.command))
	harness.RequireProgram(t, command[0])
	a.pid = startProgram(t, []string{"ORDERS=" + a.orders, "PWD=" + dir}, append([]string{"env", "-C", dir}, command...)...)
	harness.Await(t, startTimeout, "the server responds", func() (bool, string) {
		status := s.status("GET", "/echo")
		return status == "200", status
	})
}

// serveInGo is the app of realServer in Go.
func (a *app) serveInGo(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/reject":
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return
	case "/away":
		http.Redirect(w, r, "/echo?a=b", http.StatusFound)
		return
	case "/events":
		fmt.Fprint(w, "data: 0\n\n")
		w.(http.Flusher).Flush()
		time.Sleep(1500 * time.Millisecond)
		fmt.Fprint(w, "data: 1\n\n")
		return
	case "/wait":
		delay, _ := time.ParseDuration(r.URL.RawQuery + "ms")
		time.Sleep(delay)
	}

	body, _ := io.ReadAll(r.Body)
	if r.URL.Path == "/order" {
		if orders, err := os.OpenFile(a.orders, os.O_APPEND|os.O_WRONLY, 0); err == nil {
			fmt.Fprintf(orders, "%s\n", body)
			_ = orders.Close()
		}
	}
	fmt.Fprint(w, echoOf(r.Method, r.RequestURI, body))
}

// echoOf returns the app's response to a request.
func echoOf(method, target string, body []byte) string {
	return fmt.Sprintf("%s %s %d %x", method, target, len(body), md5.Sum(body))
}
