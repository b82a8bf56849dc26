package server

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/leader/store"
)

func TestFailedCleanupDoesNotRepeatTheUpload(t *testing.T) {
	var uploads, listings atomic.Int32
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPut:
			// S3 responds only after it has read the object. An earlier response can make the client repeat the request.
			_, _ = io.Copy(io.Discard, r.Body)
			uploads.Add(1)
			w.Header().Set("ETag", `"1"`)
		case listings.Add(1) < 3:
			w.WriteHeader(http.StatusForbidden)
		default:
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		}
	}))
	defer bucket.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", bucket.URL)

	memory := store.NewMemory()
	b := &backupScheduler{
		schedule: BackupSchedule{Dir: t.TempDir(), Upload: "s3://example/?access_key=a1&secret_key=s1", Interval: time.Hour, Retention: 1},
		store:    memory.Open(store.Options{Prefix: "/marathon"}),
		log:      zap.NewNop(),

		readRecipient: func(context.Context) (string, error) { return "", nil },
	}
	memory.Set("/marathon/v1/seq", []byte("1 1"))
	progress := uploadProgress{backup: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
	if err := b.saveIfDue(t.Context(), progress.backup); err != nil {
		t.Fatal(err)
	}

	for _, wantDone := range []bool{false, false, true} {
		err := b.upload(t.Context(), &progress)
		if (err == nil) != wantDone || progress.isDone != wantDone || uploads.Load() != 1 {
			t.Fatalf("upload() = %v after %d uploads, want one upload and success: %t", err, uploads.Load(), wantDone)
		}
	}
}
