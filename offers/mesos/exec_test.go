package mesos

import (
	"io"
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
