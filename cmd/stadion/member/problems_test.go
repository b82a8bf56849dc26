package member

import (
	"errors"
	"os"
	"testing"
	"time"

	"stadion/cmd/stadion/installation"
)

func TestOnlyLastingFailuresReachTheServer(t *testing.T) {
	l := installation.Layout{Root: t.TempDir()}
	if err := os.MkdirAll(l.Path(installation.ConfigDir), 0o700); err != nil {
		t.Fatal(err)
	}

	var p problemFile
	start, forbidden := time.Now(), errors.New("forbidden")
	for _, step := range []struct {
		after  time.Duration
		result error
		want   string
	}{
		{0, forbidden, ""},
		{time.Minute, forbidden, "Its sidecar cannot keep the Secret: forbidden."},
		{2 * time.Minute, nil, ""},
	} {
		err := p.record(l, "cannot keep the Secret; retrying", step.result, start.Add(step.after))
		if got, _ := l.Read(installation.SidecarProblemsFile); err != nil || string(got) != step.want {
			t.Errorf("after %s: problems = %q, %v; want %q", step.after, got, err, step.want)
		}
	}
}
