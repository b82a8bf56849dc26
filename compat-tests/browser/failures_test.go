package browser

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"stadion/compat-tests/harness"
)

// TestBehindAProxy_Slow uses the UI with users and permissions, under a path prefix and through a standby (U-07). The
// connection, the leader, the engine and the store then fail in turn (U-14, U-18).
func TestBehindAProxy_Slow(t *testing.T) {
	p, ports := open(t), harness.NewPorts(t)
	mesos, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	store := harness.NewLink(t, ports, strings.TrimPrefix(harness.StartEtcd(t, ports).Endpoint, "http://"))
	hash, _ := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	audit, first, second := harness.TempFile(t, ""), ports.Next(t), ports.Next(t)
	args := []string{"server", "--master", master, "--etcd_endpoints", "http://" + store.Addr(),
		"--http_address", "127.0.0.1", "--hostname", "127.0.0.1", "--audit_log_file", audit,
		"--http_credentials_file", harness.TempFile(t, fmt.Sprintf("olga:%s\nben:%[1]s\n", hash)),
		"--http_permissions_file", harness.TempFile(t, "olga * /\nben view /shop\n"), "--http_port"}
	leader := harness.Start(t, append(args, fmt.Sprint(first))...)
	leader.Ready()
	harness.Start(t, append(args, fmt.Sprint(second))...)
	standby := fmt.Sprint("127.0.0.1:", second)
	way := harness.NewLink(t, ports, standby)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: way.Addr()})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) {
		w.WriteHeader(http.StatusBadGateway)
	}
	proxy := site(t, "proxy.test", http.StripPrefix("/service/marathon", forward).ServeHTTP)
	v := &visitor{page: p, api: harness.NewAPI(t, fmt.Sprint("http://olga:secret@127.0.0.1:", first))}
	v.awaitResponse("/v2/status?embed=details", `"standbys":["`+standby)
	(&visitor{page: p, api: harness.NewAPI(t, "http://olga:secret@"+standby)}).awaitResponse("/v2/leader", "leader\":")
	v.put("/hidden", sleeps)
	v.put("/shop/web", sleeps)
	v.awaitRunning("/shop/web", 1)
	enter := func(user string) {
		v.resetContext()
		v.ui = strings.Replace(proxy, "//", "//"+user+":secret@", 1) + "/service/marathon/ui/"
		v.goTo(strings.TrimSuffix(v.ui, "ui/"))
	}

	enter("ben")
	v.click("web") // the user starts in their own group (U-65)
	v.expectText("Configuration")
	v.until(`!document.querySelector("[href*='ask='], [name=ask], [href*='edit/']")`) // U-02
	v.visitPath("apps/shop/web?ask=restart&id=/shop/web")
	v.expectText("You need the update permission on /shop/web.")
	v.visitPath("apps/hidden")
	v.expectText("There is no app, pod or group with this name.")

	enter("olga")
	v.click("shop", "web", "Scale…")
	v.fill("Instances", "2")
	v.expectText("Starts 1 instance.")
	way.Cut()
	v.click("Scale")
	v.expectText("not live since", "The server did not respond.")
	v.expectValue("Instances", "2")
	way.Restore()
	v.expectNoText("not live")
	v.click("Scale")
	v.expectText("2 of 2")
	v.click("History")
	v.expectText("olga scaled from 1 to 2")
	v.click("Recent")
	v.expectText("First release")
	harness.Await(t, limit, "the audit log has the change", func() (bool, string) {
		text, _ := os.ReadFile(audit)
		return strings.Contains(string(text), `"call":"POST /v2/changes","changes":[{"id":"/shop/web"`), string(text)
	})

	leader.Kill()
	v.api = harness.NewAPI(t, "http://olga:secret@"+standby)
	v.awaitRunning("/shop/web", 2)
	v.put("/shop/web", `"instances":3`)
	v.expectText("3 of 3")
	mesos.Kill()
	v.expectText("Not connected to mesos", "Unreachable")
	store.Cut()
	v.expectText("Changes are rejected until the store is available again.", "Configuration")
	v.auditAccessibility("broken")
}
