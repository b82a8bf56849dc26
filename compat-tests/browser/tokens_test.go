package browser

import (
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func TestTokensPage(t *testing.T) {
	p := open(t)
	server := harness.Dev(t, "--http_credentials", "ana:secret")
	url := strings.Replace(server.URL, "//", "//ana:secret@", 1)
	v := &visitor{page: p, api: harness.NewAPI(t, url), ui: url + "/ui/"}
	v.api.Must("POST", "/v2/tokens", `{"name": "pipeline", "permissions": ["view,update /shop"]}`)
	v.visitPath("apps")
	v.click("ana")
	v.expectText("password", "pipeline", "view,update /shop", "Never")
	v.auditAccessibility("tokens")
	v.click("Revoke…")
	v.expectText("Revoke the token pipeline of ana?")
	v.click("Revoke")
	v.expectText("There are no tokens.")

	v.api.Must("POST", "/v2/tokens", `{"name": "dashboard", "days": 9, "permissions": ["view /"]}`)
	v.click("Cluster")
	v.expectText("Expiry of certificates and tokens", "dashboard")
	v.auditAccessibility("expiries")
}
