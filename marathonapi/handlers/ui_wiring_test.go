package handlers

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"stadion/core"
)

func TestSecretForm(t *testing.T) {
	r := uiRig(t)
	r.secrets = plainSecrets{}
	h := guardedServer(t, r.Server)

	for _, c := range []struct {
		user, path, replaces, value string
		status                      int
		stored                      string
	}{
		{"owner", "/team/db", "", " hunter1\r\n", 303, " hunter1"},
		{"owner", "team/db", "", "hunter2", 409, " hunter1"},
		{"viewer", "team/db", "team/db", "hunter2", 403, " hunter1"},
		{"rival", "team/db", "", "hunter2", 403, " hunter1"},
		{"owner", "hunter2!", "", "hunter2", 422, " hunter1"},
		{"owner", "team/db", "team/db", "\r\n", 422, " hunter1"},
		{"operator", "team/db", "team/db", "hunter3\r\n  line\r\n", 303, "hunter3\n  line\n"},
	} {
		form := url.Values{"path": {c.path}, "replaces": {c.replaces}, "value": {c.value}}
		req := httptest.NewRequest(http.MethodPost, "/ui/set-secret", strings.NewReader(form.Encode()))
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("X-Actor", c.user)
		got := httptest.NewRecorder()
		h.ServeHTTP(got, req)

		if got.Code != c.status || strings.Contains(got.Body.String()+got.Header().Get("Location"), "hunter") {
			t.Fatalf("%+v: the response is %d %s, want no value in it", c, got.Code, got.Body)
		}
		if secret, _ := r.loop.Snapshot().Secret("team/db"); string(secret.Ciphertext) != c.stored {
			t.Errorf("%+v: the stored value is %q", c, secret.Ciphertext)
		}
	}

	for user, want := range map[string][2]bool{"owner": {true, true}, "viewer": {true, false}, "rival": {false, false}} {
		page := requestAs(h, user, "GET", "/ui/secrets?saved=team%2Fdb", "").Body.String()
		if got := [2]bool{strings.Contains(page, ">team/db"), strings.Contains(page, "Replace")}; got != want {
			t.Errorf("%s sees the secret and its button: %v, want %v", user, got, want)
		}
	}
}

func TestDatabaseGetsAnAddressInsteadOfAURL(t *testing.T) {
	cfg := fixtureConfig(nil)
	cfg.AppURL = func(core.PathID) string { return "http://default.localhost" }
	cfg.Flags = map[string]any{"framework_name": "prod"}
	r := newRig(t, cfg, nil)

	for port, want := range map[string]string{
		`"containerPort":5432,"labels":{"VIP_0":"10.0.0.1:1","VIP_1":"/shop/db:5432"}`: "shopdb.prod.l4lb.thisdcos.directory:5432",
		`"containerPort":7000,"labels":{"VIP_0":"10.0.0.1:1"}`:                         "10.0.0.1:1",
		`"containerPort":0,"name":"default"`:                                           "default.localhost",
		`"containerPort":6379`:                                                         "",
		`"containerPort":80,"labels":{"VIP_0":"/web:80"}`:                              "default.localhost",
		`"containerPort":9090`:                                                         "default.localhost",
	} {
		r.do("PUT", "/v2/apps/app?force=true", `{"networks":[{"mode":"container/bridge"}],
			"container":{"type":"DOCKER","docker":{"image":"x"},"portMappings":[{`+port+`}]}}`)

		_, got, _ := strings.Cut(strings.ReplaceAll(r.must(200, "GET", "/ui/apps/app", "").body, "<wbr>", ""), `id="url"`)
		_, got, _ = strings.Cut(got, ">")
		if got, _, _ = strings.Cut(got, "<"); got != want {
			t.Errorf("the address for %s is %q, want %q", port, got, want)
		}
	}
}
