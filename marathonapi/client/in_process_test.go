package client

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"stadion/marathonapi/types"
)

// A request carries its reason, and neither a panic nor a large response harms the caller.
func TestInProcess(t *testing.T) {
	c := NewInProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/panic" {
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, r.Header.Get(types.ReasonHeader))
	}), 10)
	for _, tc := range []struct{ path, reason, want string }{
		{"/", "busy", "busy"},
		{"/", "a\nb", "a b"},
		{"/", "12345678901", "larger than 10 bytes"},
		{"/panic", "", "aborted"},
	} {
		var got string
		if res, err := c.Send(WithReason(t.Context(), tc.reason), http.MethodPost, tc.path, nil); err != nil {
			got = err.Error()
		} else {
			got = string(res.Body)
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("Send(%s) with the reason %q = %q, want %q", tc.path, tc.reason, got, tc.want)
		}
	}
}

func TestBackupAndRestoreSendReason(t *testing.T) {
	var got []string
	c := NewInProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r.Header.Get(types.ReasonHeader))
		w.WriteHeader(http.StatusForbidden)
	}), 10)
	ctx := WithReason(t.Context(), "drill")
	_, _ = c.Backup(ctx)
	_, _ = c.Restore(ctx, nil, RestoreOptions{})
	if want := []string{"drill", "drill"}; !slices.Equal(got, want) {
		t.Errorf("Backup() and Restore() sent the reasons %q, want %q", got, want)
	}
}
