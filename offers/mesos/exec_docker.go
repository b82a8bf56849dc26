package mesos

import (
	"context"
	"io"
	"time"

	"stadion/core"
)

// outputIdleTimeout is how long the output of an exited command must be silent to count as complete. It allows for several
// retransmissions of a lost packet.
const outputIdleTimeout = 2 * time.Second

// finishInDocker copies the output of a command in a Docker container and returns its exit code. ClusterD does not end the
// output of such a command unless it has a terminal, and forgets the exit code as soon as the output has ended. The wait
// therefore runs in parallel.
func (s nestedSession) finishInDocker(ctx context.Context, output io.ReadCloser, p core.Process) (int, error) {
	// The wait lasts as long as the command. It cannot be repeated after a timeout, because the agent then fails every later wait.
	s.agent.client = s.agent.client.withoutTimeout()

	var code int
	var waitErr error
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		code, waitErr = s.wait(ctx)
	}()

	if err := copyOutput(idleReader{output, exited}, p); err != nil {
		return 0, err
	}

	<-exited
	return code, waitErr
}

// idleReader ends a stream that stays silent for outputIdleTimeout after exited has been closed. Only the time within Read
// counts, so a slow consumer loses nothing.
type idleReader struct {
	stream io.ReadCloser
	exited <-chan struct{}
}

func (r idleReader) Read(data []byte) (int, error) {
	var n int
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		n, err = r.stream.Read(data)
	}()

	select {
	case <-done:
		return n, err
	case <-r.exited:
	}

	select {
	case <-done:
		return n, err
	case <-time.After(outputIdleTimeout):
	}

	_ = r.stream.Close() // This interrupts the read.
	<-done
	return n, io.EOF
}
