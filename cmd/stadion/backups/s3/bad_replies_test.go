package s3

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core/badreplies"
)

func TestOperationsSurviveBadReplies(t *testing.T) {
	bucket := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPut:
			w.Header().Set("ETag", `"1"`)
		case r.URL.Query().Has("list-type"):
			_, _ = io.WriteString(w, "<ListBucketResult><Contents><Key>backup</Key></Contents></ListBucketResult>")
		default:
			http.ServeContent(w, r, "", time.Now(), strings.NewReader("contents"))
		}
	})

	l, _ := Parse("s3://example/backup?access_key=a1&secret_key=s1")
	for name, c := range map[string]struct {
		attempt badreplies.Attempt
		partial string
	}{
		"upload": {attempt: func(ctx context.Context) error { return l.Put(ctx, strings.NewReader("contents"), 8) }},
		"download": {partial: "cont", attempt: func(ctx context.Context) error {
			return l.Get(ctx, func(r io.Reader) error {
				_, err := io.Copy(io.Discard, r)
				return err
			})
		}},
		"list": {partial: "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>", attempt: func(ctx context.Context) error {
			_, err := l.List(ctx)
			return err
		}},
	} {
		start := func(t *testing.T, url string) badreplies.Attempt {
			t.Setenv("AWS_ENDPOINT_URL_S3", url)
			return c.attempt
		}
		t.Run(name, func(t *testing.T) {
			badreplies.Play(t, badreplies.Client{Healthy: bucket, Partial: c.partial, Start: start})
		})
	}
}
