package mesos

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/agent"

	"stadion/offers/inspect"
)

// agentWithFiles returns the API of an agent that has some files.
func agentWithFiles(t *testing.T, files map[string]string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var call agent.Call
		body, _ := io.ReadAll(r.Body)
		if err := call.Unmarshal(body); err != nil {
			t.Error(err)
		}

		response := &agent.Response{ListFiles: &agent.Response_ListFiles{}}
		for name := range files {
			response.ListFiles.FileInfos = append(response.ListFiles.FileInfos, mesos.FileInfo{Path: "/" + name})
		}
		if read := call.ReadFile; read != nil {
			text, exists := files[path.Base(read.Path)]
			if !exists {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			size := uint64(len(text))
			data := text[min(read.Offset, size):min(read.Offset+read.GetLength(), size)]
			response.ReadFile = &agent.Response_ReadFile{Size_: size, Data: []byte(data)}
		}
		body, _ = response.Marshal()
		_, _ = w.Write(body)
	}
}

// serveSandbox returns a sandbox with some files. The caller may change them between two calls.
func serveSandbox(t *testing.T, files map[string]string) sandbox {
	server := httptest.NewServer(agentWithFiles(t, files))
	t.Cleanup(server.Close)

	var cfg Config
	cfg.setDefaults()
	host := endpoint{client: newClient(&cfg), url: url.URL{Scheme: "http", Host: server.Listener.Addr().String()}}
	t.Cleanup(host.client.close)
	return sandbox{agent: host, isHidden: func() bool { return false }}
}

func TestRotatedFilesAreOneLog(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 100 {
		var text string
		for range random.IntN(8) {
			text += strings.Repeat(string(rune('a'+random.IntN(26))), random.IntN(3)*random.IntN(maxReadBytes)) + "\n"
		}
		text += strings.Repeat("open", random.IntN(2))

		files := map[string]string{"stdout": text, "stdout.logrotate.conf": "size 10M"}
		isRotated := random.IntN(4) > 0
		if isRotated {
			second := random.IntN(len(text) + 1)
			first := random.IntN(second + 1)
			files["stdout.2"], files["stdout.1"], files["stdout"] = text[:first], text[first:second], text[second:]
		}

		count := random.IntN(10) - 1
		lines := slices.Collect(strings.Lines(text))
		readsAll := count == inspect.AllLines || (count > 0 && count >= len(lines))
		if !readsAll {
			lines = lines[len(lines)-count:]
		}

		s := serveSandbox(t, files)
		tail, err := s.findTail(t.Context(), "stdout", count)
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		_, err = s.copyTail(t.Context(), &got, tail)
		if want := strings.Join(lines, ""); err != nil || got.String() != want || tail.mayLackLines != (isRotated && readsAll) {
			t.Fatalf("the last %d lines: got %d bytes from %+v, %v, want %d bytes", count, got.Len(), tail, err, len(want))
		}
	}
}

func TestFollowingKeepsTheEndOfARotatedFile(t *testing.T) {
	s := serveSandbox(t, map[string]string{"stdout.1": "read\nunread\n", "stdout": "new\n"})
	var got strings.Builder
	offset, err := s.copyNewOutput(t.Context(), &got, "stdout", int64(len("read\n")))
	if got.String() != "unread\nnew\n" || offset != int64(len("new\n")) || err != nil {
		t.Errorf("got %q and the offset %d, %v", got.String(), offset, err)
	}
}
