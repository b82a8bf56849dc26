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
	t.Parallel()
	size := core.TerminalSize{Rows: 11, Columns: 99}
	for tty, want := range map[bool]*mesos.TTYInfo{true: ttyInfo(size), false: nil} {
		body, pipe := io.Pipe()
		defer body.Close()
		p := core.Process{TTY: tty, Size: size, Stdin: strings.NewReader("x")}
		go inputStream{pipe}.run(t.Context(), &mesos.ContainerID{}, p, nil)
		if got := readFirstSize(t, body); !got.Equal(want) {
			t.Errorf("tty %v: the input begins with the size %v, want %v", tty, got, want)
		}
	}
}

// The launcher of Mesos exits if the size changes before the command has started.
func TestTerminalSizeWaitsForOutput(t *testing.T) {
	body, pipe := io.Pipe()
	defer body.Close()
	stdin := strings.NewReader("typed ahead")

	sizes, hasOutput := make(chan core.TerminalSize), make(chan struct{})
	latest := core.TerminalSize{Rows: 50, Columns: 132}
	p := core.Process{TTY: true, Size: core.TerminalSize{Rows: 11, Columns: 99}, Stdin: stdin, Resize: sizes}
	go inputStream{pipe}.run(t.Context(), &mesos.ContainerID{}, p, hasOutput)
	go func() {
		sizes <- core.TerminalSize{Rows: 20, Columns: 100}
		sizes <- latest
		close(hasOutput)
	}()

	if got := readFirstSize(t, body); !got.Equal(ttyInfo(latest)) {
		t.Errorf("the input begins with the size %v, want the size at the first output, %v", got, latest)
	}
}

// readFirstSize returns the terminal size with which an input stream begins, or nil if it begins with data.
func readFirstSize(t *testing.T, body io.Reader) *mesos.TTYInfo {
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
	return call.AttachContainerInput.ProcessIO.Control.GetTTYInfo()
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

// An agent can respond before the input has ended, so no other request may follow on that connection.
func TestExecInputHasItsOwnConnection(t *testing.T) {
	isClosing := make(chan bool, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isClosing <- r.Close
		_, _ = io.Copy(w, r.Body)
	}))
	t.Cleanup(server.Close)

	d := New(Config{}, nil)
	defer d.client.close()
	target, _ := url.Parse(server.URL)
	s := nestedSession{agent: endpoint{client: d.client, url: *target}}

	go s.attachInput(t.Context(), core.Process{Stdin: strings.NewReader("")}, nil)
	if !<-isClosing {
		t.Error("the connection of the input may be reused, want it to be closed")
	}
}
