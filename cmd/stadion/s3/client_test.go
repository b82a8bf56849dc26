package s3

import (
	"archive/tar"
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestStatRecognizesBackupsOfMarathon(t *testing.T) {
	// Each object is an archive whose first entry is named like the object.
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var archive bytes.Buffer
		if name := strings.TrimPrefix(r.URL.Path, "/example/"); name != "empty" {
			_ = tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: name})
		}
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(archive.Bytes()))
	}))
	defer bucket.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", bucket.URL)

	for entry, want := range map[string]bool{"apps/items/a": true, "group/versions/root/1": true, "etc/passwd": false, "empty": false} {
		l, _ := Parse("s3://example/" + entry + "?access_key=access&secret_key=secret")
		if exists, isBackup, err := l.Stat(t.Context()); err != nil || !exists || isBackup != want {
			t.Errorf("Stat(%s) = %t, %t, %v; want true, %t", entry, exists, isBackup, err, want)
		}
	}
}

func TestStatReportsAnInterruptedRead(t *testing.T) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", "512") // The body never follows.
	}))
	defer bucket.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", bucket.URL)

	l, _ := Parse("s3://example/backup?access_key=access&secret_key=secret")
	if exists, _, err := l.Stat(t.Context()); !exists || err == nil {
		t.Errorf("Stat() = %t, %v; want true and an error", exists, err)
	}
}
