package notify

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"stadion/core/badreplies"
)

// Neither an error nor a redirect reveals the URL of a webhook.
func TestPostJSONDoesNotRevealTheURL(t *testing.T) {
	const secret = "s3cr3t"
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch response := r.URL.Query().Get("raw"); {
		case response != "":
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = conn.Write([]byte(strings.NewReplacer("_", " ", "~", "\r\n").Replace(response) + "\r\n\r\n"))
			_ = conn.Close()
		case r.Referer() != "":
			t.Errorf("Referer after a redirect = %s, want none", r.Referer())
		}
	}))
	defer web.Close()
	hook := web.URL + "/" + secret + "?raw="
	for _, url := range []string{"http://127.0.0.1:1/" + secret, "http://" + secret + "..invalid/", "http://%zz/" + secret,
		hook + secret, hook + "HTTP/1.1_500_" + secret, hook + "HTTP/1.1_307_X~Location:_:" + secret,
		hook + "HTTP/1.1_302_X~Location:_/login"} {
		if err := PostJSON(t.Context(), url, "", 1); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("PostJSON(%s) = %v, want an error without the URL", url, err)
		}
	}
	if err := PostJSON(t.Context(), hook+"HTTP/1.1_307_X~Location:_/moved", "", 1); err != nil {
		t.Errorf("PostJSON() with status 307 = %v, want nil", err)
	}
}

func TestWebhooksSurviveBadReplies(t *testing.T) {
	badreplies.Play(t, badreplies.Client{
		Healthy:     http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		IgnoresBody: true,
		Start: func(_ *testing.T, url string) badreplies.Attempt {
			return func(ctx context.Context) error { return PostJSON(ctx, url, "", 1) }
		},
	})
}
