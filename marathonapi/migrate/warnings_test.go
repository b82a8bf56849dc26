package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/sjson"
)

func TestEventCallbacksCauseAWarning(t *testing.T) {
	src := newSource("1.9.100", "1.4.13")
	info, err := sjson.SetBytes(src.Info, "event_subscriber.type", "http_callback")
	if err != nil {
		t.Fatal(err)
	}
	src.Info, src.EventSubscriptions = info, []byte(`{"callbackUrls":["http://subscriber/"]}`)
	_, report := mustBuild(t, src)
	if !slices.ContainsFunc(report.Warnings, func(w string) bool { return strings.Contains(w, "http://subscriber/") }) {
		t.Errorf("no warning names the subscriber: %q", report.Warnings)
	}
}
