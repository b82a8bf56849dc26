package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSetPaths(t *testing.T) {
	const app = `{"args":["a","b"],"healthChecks":[{"path":"/"}],"id":"/web"}`
	const pod = `{"containers":[{"name":"c"}],"id":"/pod"}`
	for _, c := range []struct{ definition, argument, want string }{
		{app, "healthChecks[0].path=/x", `"healthChecks":[{"path":"/x"}]`},
		{app, "healthChecks.0.port=80", `"healthChecks":[{"path":"/","port":80}]`},
		{app, "healthChecks[1].path=/x", `"healthChecks":[{"path":"/"},{"path":"/x"}]`},
		{app, "fetch[0].uri=http://a", `"fetch":[{"uri":"http://a"}]`},
		{app, "args[1]=5", `"args":["a","5"]`},
		{app, "args[0]-", `"args":["b"]`},
		{app, "labels.a[0].b=1", `"labels":{"a[0].b":"1"}`},
		{pod, "containers[0].resources.mem=64", `"resources":{"mem":64}`},
		{app, "args[2]-", "Cannot remove args[2], because it is not set."},
		{app, "args[3]=x", "Use args[2] to add one."},
		{app, "healthChecks.path=/x", "as in healthChecks[0]."},
		{app, "healthChecks[0].pth=/x", `did you mean "path"?`},
		{app, "memory=128", `unknown field "memory"; did you mean "mem"?`},
		{app, "mem=1G", "MiB"},
		{app, "instances=+1", "must be the new number, without a plus sign"},
		{app, "mem=+128", "must be the new number, without a plus sign"},
		{app, "env.PHONE=+1", `"env":{"PHONE":"+1"}`},
	} {
		d := definition(c.definition)
		edit, err := parseEdit(d, c.argument)
		if err == nil {
			err = applyEdit(&d, edit)
		}
		got := string(d.JSON())
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("set %s = %s, want it to contain %s", c.argument, got, c.want)
		}
	}
}

func TestPlainHTTPToTLSServerSuggestsHTTPS(t *testing.T) {
	isolateConfig(t)
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	text, code := run(t, "", "list", "--server", strings.Replace(server.URL, "https:", "http:", 1))
	if want := "starts with https://"; code != exitNoServer || !strings.Contains(text, want) {
		t.Errorf("stadion list = exit code %d with %q, want %d with %q", code, text, exitNoServer, want)
	}
}
