package definitions

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
)

func TestMemberVariableNeedsAVolume(t *testing.T) {
	_, err := allFeatures().CreateApp([]byte(`{"id":"/db","cmd":"db $STADION_MEMBER"}`), newTree())
	if _, d := details(err); !strings.Contains(fmt.Sprint(d), "only in an app with a persistent volume") {
		t.Errorf("got %v", d)
	}
}

// Marathon and version 0.1.0 accept the variable in any app.
func TestStoredAppWithTheMemberVariableCanBeScaled(t *testing.T) {
	tree := treeWith(t, allFeatures(), app(`"instances":2`))
	stored, _ := core.Lookup[*core.App](tree, "/a")
	stored.Env = map[string]core.EnvValue{"NAME": {Value: core.MemberPlaceholder}}

	if _, err := allFeatures().PutApp("/a", []byte(`{"instances":3}`), true, tree); err != nil {
		t.Error(err)
	}
}
