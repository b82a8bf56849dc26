package s3

import (
	"archive/tar"
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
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

func TestRegionOfTheEnvironment(t *testing.T) {
	t.Setenv("AWS_DEFAULT_REGION", "")
	for _, c := range []struct{ host, variable, want string }{
		{"s3.amazonaws.com", "", "us-east-1"},
		{"s3.amazonaws.com", "eu-west-1", "eu-west-1"},
		{"s3.eu-north-1.amazonaws.com", "eu-west-1", "eu-north-1"},
	} {
		t.Setenv("AWS_REGION", c.variable)
		if got := regionOf(&url.URL{Scheme: "https", Host: c.host}); got != c.want {
			t.Errorf("regionOf(%s) with AWS_REGION=%s = %s, want %s", c.host, c.variable, got, c.want)
		}
	}
}

func TestUploadFollowsTheRegionOfTheBucket(t *testing.T) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("ETag", `"1"`)
		if !strings.Contains(r.Header.Get("Authorization"), "/us-east-1/") {
			w.Header().Set("X-Amz-Bucket-Region", "us-east-1")
			w.WriteHeader(http.StatusMovedPermanently)
		} else if !bytes.Contains(body, []byte("contents")) {
			t.Errorf("uploaded %q, want the contents", body)
		}
	}))
	defer bucket.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", bucket.URL)
	t.Setenv("AWS_REGION", "eu-west-1")

	l, _ := Parse("s3://example/backup?access_key=a1&secret_key=s1")
	if err := l.Put(t.Context(), strings.NewReader("contents"), 8); err != nil {
		t.Errorf("Put() = %v, want no error", err)
	}
}

func TestDeniedStatNamesThePermission(t *testing.T) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer bucket.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", bucket.URL)

	l, _ := Parse("s3://example/backup?access_key=a1&secret_key=s1")
	if _, _, err := l.Stat(t.Context()); err == nil || !strings.Contains(err.Error(), "s3:ListBucket") {
		t.Errorf("Stat() = %v, want an error with the permission", err)
	}
}
