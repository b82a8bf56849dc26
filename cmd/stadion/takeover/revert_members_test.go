package takeover

import (
	"strings"
	"testing"

	"stadion/core"
)

func TestRevertRejectsAnAppWithMembers(t *testing.T) {
	volume := core.AppVolume{ContainerPath: "data", Mode: "RW", Persistent: &core.PersistentVolume{Type: "root", Size: 100}}
	app := &core.App{ID: "/db", Cmd: new("db $STADION_MEMBER")}
	app.Container = &core.Container{Type: "MESOS", Volumes: []core.AppVolume{volume}}

	rejections, _ := listRejections(nil, app, &record{Version: core.CompatNewest})
	if len(rejections) != 1 || !strings.Contains(rejections[0], "it has members") {
		t.Errorf("got the rejections %q", rejections)
	}
}
