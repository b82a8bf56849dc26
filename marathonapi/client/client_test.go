package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"stadion/core"
	"stadion/core/dial/memnet"
)

func serve(t *testing.T, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	web := httptest.NewServer(h)
	t.Cleanup(web.Close)
	return web
}

func newClient(t *testing.T, o Options, urls ...string) *Client {
	t.Helper()
	c, err := New(urls, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// closedURL returns a URL that refuses connections.
func closedURL(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return "http://" + l.Addr().String()
}

// TestPasswords checks that passwords are sent to the server and never appear in errors.
func TestPasswords(t *testing.T) {
	const secret = "s3cret"
	web := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ann" || password != secret {
			t.Errorf("user %q with %q", user, password)
		}
		w.WriteHeader(http.StatusUnauthorized)
	})
	with := func(url string) string { return strings.Replace(url, "http://", "http://ann:"+secret+"@", 1) }
	for _, url := range []string{with(web.URL), with(closedURL(t)), "http://ann:" + secret + "/x@host",
		"ftp://ann:" + secret + "@host"} {
		c, err := New([]string{url}, Options{})
		if err == nil {
			err = c.Get(t.Context(), "/v2/info", nil)
		}
		if err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("URL %s: error = %v, want an error that omits the secret", url, err)
		}
	}
}

// TestEvents checks that a stream resumes after the last event on the current leader, with the same credentials.
func TestEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heard []string
		leader := memnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, _, _ := r.BasicAuth()
			last := r.Header.Get("Last-Event-ID")
			heard = append(heard, user+" "+last+" "+r.URL.RawQuery)
			switch last {
			case "":
				fmt.Fprint(w, "\r\nid: 1-1.1\r\nevent: a\r\ndata: {}\r\n\r\n: leadership ended\r\n\r\n")
			case "1-1.1":
				fmt.Fprint(w, "event:b\ndata:[1,\ndata:2]\n\n")
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done() // silent from now on
			}
		}))
		standby := memnet.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, leader.URL+r.URL.String(), http.StatusFound)
		}))
		c := newClient(t, Options{User: "ann"}, standby.URL)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var got []string
		for e, err := range c.Events(ctx, "a", "b") {
			if err != nil {
				got = append(got, err.Error())
			} else {
				got = append(got, e.ID+" "+e.Type+" "+string(e.Data))
			}
			if len(got) == 4 {
				cancel()
			}
		}
		want := []string{"1-1.1 a {}", "event stream closed: leadership ended",
			" b [1,\n2]", "event stream closed: timed out waiting for data from the server"}
		if !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
		want = []string{"ann  event_type=a&event_type=b", "ann 1-1.1 event_type=a&event_type=b"}
		if !slices.Equal(heard, want) {
			t.Errorf("the leader received unexpected requests: %q", heard)
		}
	})
}

func TestErrorsOmitHTMLPages(t *testing.T) {
	for _, page := range []string{"<html>\n<head>", "\n<!DOCTYPE html><title>Error</title>"} {
		err := (&Response{Status: 503, Body: []byte(page)}).Err()
		if err.Error() != "503 Service Unavailable" {
			t.Errorf("the error for %q is %q, want only the status", page, err)
		}
	}
}

// TestUnknownRouteOfMarathon checks that the 500 response of Marathon 1.6 and later to an unknown route means "not found".
func TestUnknownRouteOfMarathon(t *testing.T) {
	for message, want := range map[string]core.ErrorKind{"URI not found": core.NotFound, "Futures timed out": core.Internal} {
		err := (&Response{Status: http.StatusInternalServerError, Body: []byte(`{"message":"` + message + `"}`)}).Err()
		if e, ok := errors.AsType[*core.Error](err); !ok || e.Kind != want {
			t.Errorf("status 500 with %q: error = %#v, want kind %v", message, err, want)
		}
	}
}

// TestNonAPIErrorResponses checks that error responses that do not come from the API also get a kind and a message.
func TestNonAPIErrorResponses(t *testing.T) {
	for status, kind := range map[int]core.ErrorKind{
		400: core.BadRequest, 406: core.BadRequest, 500: core.Internal, 502: core.Unavailable,
	} {
		err := (&Response{Status: status, Body: []byte("no route\n")}).Err()
		var e *core.Error
		if !errors.As(err, &e) || e.Kind != kind || !strings.HasSuffix(e.Message, ": no route") {
			t.Errorf("status %d: error = %v, want the matching kind and a message that ends with the body",
				status, err)
		}
	}
}
