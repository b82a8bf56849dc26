package probe

import (
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"stadion/core/dial"
	"stadion/leader/machine"
	"stadion/leader/observed"
)

// proxyCloseTime is the time in which a proxy on the agent closes a connection that it cannot forward. It allows for an
// overloaded agent, because a single late close would send traffic to a closed port.
const proxyCloseTime = time.Second

// probePorts reports an instance as ready unless one of its awaited ports is known to be closed.
func probePorts(ctx context.Context, probe *machine.Probe) machine.ReadinessReport {
	// The ports share the timeout, so one that does not respond must not keep the others from being tried.
	isClosed := make([]bool, len(probe.Ports))
	var attempts sync.WaitGroup
	for n, port := range probe.Ports {
		attempts.Go(func() { isClosed[n] = isPortClosed(ctx, port) })
	}
	attempts.Wait()

	report := machine.ReadinessReport{Instance: probe.Instance, Task: probe.Task, Name: probe.Name, Reference: probe.Reference}
	for n, port := range probe.Ports {
		if !isClosed[n] {
			continue
		}

		report.Cause = port.Address + " does not accept connections"
		if !port.WasClosed {
			port.WasClosed = true
			report.NewlyClosed = append(report.NewlyClosed, port)
		}
	}

	report.Ready = report.Cause == ""
	return report
}

// isPortClosed reports whether a port refuses connections although its reference accepts them. Other errors do not count, because
// an app without checks does not require that the leader can reach its network.
func isPortClosed(ctx context.Context, port observed.AwaitedPort) bool {
	err := tryPort(ctx, port.Address, port.MayHaveProxy)
	if port.WasClosed {
		return err != nil
	}
	if !isRefusal(err) {
		return false
	}
	return port.Reference == "" || tryPort(ctx, port.Reference, port.MayHaveProxy) == nil
}

func isRefusal(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF)
}

// tryPort opens and closes a connection. If mayHaveProxy is set, it also fails if the peer closes the connection without sending data.
func tryPort(ctx context.Context, address string, mayHaveProxy bool) error {
	conn, err := dial.Dialer{}.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()

	if !mayHaveProxy {
		return nil
	}

	// A fixed deadline would let a busy leader overlook that the proxy has closed the connection.
	wait, cancel := withTaskTimeout(context.WithoutCancel(ctx), proxyCloseTime)
	defer cancel()
	defer context.AfterFunc(wait, func() { _ = conn.SetReadDeadline(time.Now()) })() // It fails only for a closed connection.
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil
}
