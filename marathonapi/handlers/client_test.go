package handlers

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"stadion/core"
	"stadion/marathonapi/client"
)

// TestErrorsAtTheClient checks that the client reconstructs the error that the server returned.
func TestErrorsAtTheClient(t *testing.T) {
	var sent *core.Error
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status, body := toHTTPError(sent)
		text, err := core.EncodeJSON(body)
		if err != nil {
			t.Error(err)
		}
		w.WriteHeader(status)
		_, _ = w.Write(text)
	}))
	defer web.Close()
	c, err := client.New([]string{web.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for kind := range statusByKind {
		sent = &core.Error{Kind: kind, Message: "no"}
		switch kind {
		case core.LimitReached:
			continue // a 403, as core.Forbidden
		case core.BadRequest:
			sent.DetailText = "expected ,"
		case core.Invalid:
			sent.Details = []core.Detail{{Path: "/id", Errors: []string{"is missing"}}}
		case core.Locked:
			sent.Deployments = []string{"d1", "d2"}
		}
		var got *core.Error
		if err := c.Get(t.Context(), "/v2/apps", nil); !errors.As(err, &got) || !reflect.DeepEqual(got, sent) {
			t.Errorf("sent %#v, got %#v", sent, err)
		}
	}
}
