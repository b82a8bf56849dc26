package kubernetes

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"stadion/core"
	"stadion/offers"
)

func TestPreflightFollowsAdmissionControl(t *testing.T) {
	forbidden := func(message string) error {
		return apierrors.NewForbidden(corev1.Resource("pods"), "web", errors.New(message))
	}

	for _, c := range []struct {
		response error
		want     string
	}{
		{nil, ""},
		{forbidden("unsigned image"), "unsigned image"},
		{forbidden("exceeded quota: limits"), ""},
		{apierrors.NewUnauthorized("expired token"), ""},
	} {
		app := &core.App{}
		app.ID = "/web"
		results := make(chan offers.PreflightResult)
		q := newPreflightQueue()
		go q.work(t.Context(), func(core.RunSpec) error { return c.response }, func(r offers.PreflightResult) { results <- r })

		q.add(app)
		got := <-results

		isAsWanted := (got.Rejection == "") == (c.want == "") && strings.Contains(got.Rejection, c.want)
		if !isAsWanted || got.Config != core.ConfigRefOf(app) {
			t.Errorf("the result after %v is %+v, want the rejection %q for /web", c.response, got, c.want)
		}
	}
}

func TestPreflightsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newPreflightQueue()
		for range maxQueuedPreflights + 1 {
			q.add(&core.App{})
		}

		count := 0
		go q.work(t.Context(), func(core.RunSpec) error { return nil }, func(offers.PreflightResult) { count++ })
		synctest.Wait()

		if count != maxQueuedPreflights {
			t.Errorf("%d dry runs were performed, want %d", count, maxQueuedPreflights)
		}
	})
}
