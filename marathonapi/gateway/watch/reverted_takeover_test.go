package watch

import (
	"fmt"
	"net"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestRoutesAreHeldUntilMarathonHasCaughtUp(t *testing.T) {
	listen := func() (net.Listener, int) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		return l, l.Addr().(*net.TCPAddr).Port
	}
	fromStadion := func(id string, port int) object {
		app := newApp(id, port)
		app["serving"] = types.Serving{Instances: []types.ServingInstance{
			{ID: core.InstanceID(instanceID(port)), Availability: core.Available}}}
		return app
	}
	_, released := listen()
	_, replacement := listen()
	createdTask, created := listen()
	api := newFakeAPI(t, fromStadion("/a", released), fromStadion("/b", created))
	w := startWatcher(t, api)
	stadions := fmt.Sprint("/a ", released, " /b ", created)
	w.waitFor(stadions)

	// Marathon lists terminated tasks, and the task of /b has taken the port of one of them.
	outdated := newApp("/a", 1, 2)
	taskOf(outdated, 0)["ports"] = []int{created}
	api.change(func() {
		api.etag = ""
		api.apps = []object{outdated, newApp("/deleted", 3)}
	})
	lists := api.count("/v2/apps")
	api.send("api_post_event", object{"appDefinition": object{"id": "/a"}})
	w.waitUntil("Marathon has been listed repeatedly", func() bool { return api.count("/v2/apps") > lists+3 })
	if got := describe(w.latest.Load()); got != stadions {
		t.Fatalf("the table is %q, want %q", got, stadions)
	}

	api.setApps(newApp("/a", replacement))
	w.waitFor(fmt.Sprint("/a ", replacement, " /b ", created))
	_ = createdTask.Close()
	w.waitFor(fmt.Sprint("/a ", replacement))
}
