package mesos

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mesos/mesos-go/api/v1/lib/agent"

	"stadion/core"
)

// ClusterD reports the exit status of a command in a Docker container, but never ends its output.
func TestExecInDockerReturns(t *testing.T) {
	t.Parallel()
	output, pipe := io.Pipe()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		stdout := &agent.ProcessIO_Data{Type: agent.ProcessIO_Data_STDOUT, Data: []byte("hello")}
		record, _ := (&agent.ProcessIO{Type: agent.ProcessIO_DATA, Data: stdout}).Marshal()
		_, _ = fmt.Fprintf(pipe, "%d\n%s", len(record), record)

		body, _ := (&agent.Response{WaitNestedContainer: &agent.Response_WaitNestedContainer{ExitStatus: new(int32(3 << 8))}}).Marshal()
		_, _ = w.Write(body)
	}))
	defer server.Close()

	d := New(Config{CallTimeout: time.Nanosecond}, nil) // The command outlasts the timeout of other calls.
	defer d.client.close()
	target, _ := url.Parse(server.URL)
	s := nestedSession{agent: endpoint{client: d.client, url: *target}}

	var stdout strings.Builder
	code, err := s.finishInDocker(t.Context(), output, core.Process{Stdout: &stdout})
	if code != 3 || err != nil || stdout.String() != "hello" {
		t.Errorf("finishInDocker() = %d, %v with the output %q, want 3 and hello", code, err, stdout.String())
	}
}

// Neither a silent command nor a slow consumer loses output.
func TestIdleReaderKeepsAllOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream, pipe := io.Pipe()
		exited := make(chan struct{})
		go func() {
			time.Sleep(time.Hour)
			close(exited)
			time.Sleep(outputIdleTimeout / 2)
			_, _ = io.WriteString(pipe, "abc")
		}()

		reader := idleReader{stream, exited}
		_, _ = reader.Read(make([]byte, 1))
		time.Sleep(time.Hour)
		if rest, err := io.ReadAll(reader); string(rest) != "bc" || err != nil {
			t.Errorf("ReadAll() = %q, %v, want bc", rest, err)
		}
	})
}
