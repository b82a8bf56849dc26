package mesos

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/agent"

	"stadion/core"
)

// U-21: a terminal gets its size before any input, and a process without one gets none.
func TestFirstTerminalSize(t *testing.T) {
	size := core.TerminalSize{Rows: 11, Columns: 99}
	for tty, want := range map[bool]*mesos.TTYInfo{true: ttyInfo(size), false: nil} {
		body, pipe := io.Pipe()
		defer body.Close()
		p := core.Process{TTY: tty, Size: size, Stdin: strings.NewReader("x")}
		go inputStream{pipe}.run(t.Context(), &mesos.ContainerID{}, p)
		records := newRecordReader(body, maxOutputFrame)
		var call agent.Call
		for call.AttachContainerInput.GetProcessIO() == nil {
			record, err := records.next()
			if err == nil {
				err = call.Unmarshal(record)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := call.AttachContainerInput.ProcessIO.Control.GetTTYInfo(); !got.Equal(want) {
			t.Errorf("tty %v: the input begins with the size %v, want %v", tty, got, want)
		}
	}
}

// ClusterD rejects exec unless the agent has a certain flag. The error names that flag instead of blaming the ACLs.
func TestExecDisabledOnAgent(t *testing.T) {
	// This response was recorded from ClusterD at commit 5ce2c80b.
	const response = "Remote container execution is disabled; enable it with --agent_subsystems=container_exec"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, response, http.StatusForbidden)
	}))
	defer server.Close()

	d := New(Config{}, nil)
	defer d.client.close()
	target, _ := url.Parse(server.URL)
	s := nestedSession{agent: endpoint{client: d.client, url: *target}}

	_, err := s.launch(t.Context(), core.Process{Command: []string{"sh"}})
	if err == nil || !strings.HasSuffix(err.Error(), response) {
		t.Errorf("launch() = %v, want an error that ends with %q", err, response)
	}
}
