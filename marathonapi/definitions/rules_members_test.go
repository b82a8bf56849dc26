package definitions

import (
	"fmt"
	"strings"
	"testing"
)

func TestMemberVariableNeedsAVolume(t *testing.T) {
	_, err := allFeatures().CreateApp([]byte(`{"id":"/db","cmd":"db $STADION_MEMBER"}`), newTree())
	if _, d := details(err); !strings.Contains(fmt.Sprint(d), "only in an app with a persistent volume") {
		t.Errorf("got %v", d)
	}
}
