package kubernetes

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"stadion/core"
)

func TestPreflightFollowsAdmissionControl(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var response error
		p := newPreflights(func(core.RunSpec) error { return response })
		spec := &core.App{}
		for message, want := range map[string]bool{"unsigned image": true, "exceeded quota: limits": false} {
			response = apierrors.NewForbidden(corev1.Resource("pods"), "web", errors.New(message))
			p.lookUp(spec)
			synctest.Wait()
			rejection, isKnown := p.lookUp(spec)
			if !isKnown || (rejection != "") != want {
				t.Errorf("lookUp() after %q = %q, %t; want a rejection: %t", message, rejection, isKnown, want)
			}
			time.Sleep(preflightInterval)
		}
		time.Sleep(preflightLifetime)
		_, isKnown := p.lookUp(spec)
		if isKnown {
			t.Error("an expired result is still known")
		}
		synctest.Wait()
	})
}

func TestPreflightsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan error)
		p := newPreflights(func(core.RunSpec) error { return <-release })
		request := func(count int) {
			for n := range count {
				app := &core.App{}
				app.ID = core.PathID(fmt.Sprint("/app", n))
				p.lookUp(app)
				synctest.Wait()
			}
		}
		request(createWorkers + 1)
		if len(p.running) != createWorkers {
			t.Errorf("%d dry runs are running, want %d", len(p.running), createWorkers)
		}
		close(release)
		request(maxPreflights + 1)
		if got := len(p.results.Keys()); got != maxPreflights {
			t.Errorf("%d results are cached, want %d", got, maxPreflights)
		}
	})
}
