package leaks

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// receivers stands in for the services that a cluster contacts: an artifact store, webhooks and an S3 bucket.
type receivers struct {
	url string

	mu      sync.Mutex
	posts   map[string][]byte // the concatenated bodies by the first segment of the path
	objects map[string][]byte
}

func startReceivers(t *testing.T) *receivers {
	r := &receivers{posts: map[string][]byte{}, objects: map[string][]byte{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /artifacts/login.json", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, mark(sandbox)) })
	mux.HandleFunc("POST /{service}/", r.receive)
	mux.HandleFunc("GET /bucket/{$}", r.listObjects)
	mux.HandleFunc("GET /bucket/{key...}", r.getObject)
	mux.HandleFunc("PUT /bucket/{key...}", r.putObject)

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

// receive records a message. The artifact store rejects it, so that the sender logs an error.
func (r *receivers) receive(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	r.mu.Lock()
	defer r.mu.Unlock()
	service := request.PathValue("service")
	r.posts[service] = append(r.posts[service], body...)
	if service == "artifacts" {
		w.WriteHeader(http.StatusForbidden)
	}
}

func (r *receivers) received(service string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.posts[service])
}

func (r *receivers) uploads() map[string][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.objects)
}

func (r *receivers) listObjects(w http.ResponseWriter, _ *http.Request) {
	listing := "<ListBucketResult>"
	for key := range r.uploads() {
		listing += "<Contents><Key>" + key + "</Key></Contents>"
	}
	_, _ = io.WriteString(w, listing+"</ListBucketResult>")
}

func (r *receivers) getObject(w http.ResponseWriter, request *http.Request) {
	object, exists := r.uploads()[request.PathValue("key")]
	if !exists {
		http.NotFound(w, request)
		return
	}
	http.ServeContent(w, request, "", time.Now(), bytes.NewReader(object))
}

// putObject decodes an upload over plain HTTP, whose chunks have the form SIZE;SIGNATURE CRLF DATA CRLF.
func (r *receivers) putObject(w http.ResponseWriter, request *http.Request) {
	w.Header().Set("ETag", `"1"`)
	rest, _ := io.ReadAll(request.Body)
	var object []byte
	for len(rest) > 0 {
		header, data, _ := bytes.Cut(rest, []byte("\r\n"))
		hex, _, _ := strings.Cut(string(header), ";")
		size, err := strconv.ParseInt(hex, 16, 32)
		if err != nil || int(size)+2 > len(data) {
			http.Error(w, fmt.Sprintf("invalid chunk %q", header), http.StatusBadRequest)
			return
		}
		object, rest = append(object, data[:size]...), data[size+2:]
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.objects[request.PathValue("key")] = object
}
