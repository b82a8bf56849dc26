package dial

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestIsLocalError(t *testing.T) {
	for cause, want := range map[error]bool{
		&net.DNSError{IsNotFound: true}:                      true,
		&net.DNSError{IsTimeout: true}:                       true,
		os.NewSyscallError("socket", syscall.EMFILE):         true,
		os.NewSyscallError("connect", syscall.EADDRNOTAVAIL): true,
		os.NewSyscallError("connect", syscall.ECONNREFUSED):  false,
		os.NewSyscallError("connect", syscall.EHOSTUNREACH):  false,
		context.DeadlineExceeded:                             false,
	} {
		if got := IsLocalError(&net.OpError{Op: "dial", Err: cause}); got != want {
			t.Errorf("IsLocalError(%v) = %t, want %t", cause, got, want)
		}
	}
}

func TestHostKeepsItsLastAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostCache(nil)
		for n, step := range []struct {
			before, delay  time.Duration
			response, want string // empty for an error
		}{
			{},
			{delay: 5 * time.Second, response: "10.0.0.1"},
			{want: "10.0.0.1"},
			{response: "10.0.0.2", want: "10.0.0.2"},
			{delay: 5 * time.Second, want: "10.0.0.2"},
			{before: addressLifetime},
		} {
			time.Sleep(step.before)
			c.lookUp = func(context.Context, string) ([]string, error) {
				time.Sleep(step.delay)
				if step.response == "" {
					return nil, &net.DNSError{Err: "server misbehaving"}
				}
				return []string{step.response}, nil
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			ips, err := c.resolve(ctx, "agent")
			cancel()
			if strings.Join(ips, " ") != step.want || IsLocalError(err) != (step.want == "") {
				t.Errorf("step %d: resolve() = %q, %v, want %q", n, ips, err, step.want)
			}
			time.Sleep(step.delay)
			synctest.Wait()
		}
	})
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestEveryAddressIsTried(t *testing.T) {
	l := listen(t)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	ips := []string{"127.0.0.2", "127.0.0.1"}

	conn, err := Dialer{}.connectToAny(t.Context(), "tcp", ips, port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()

	l.Close()
	if _, err := (Dialer{}).connectToAny(t.Context(), "tcp", ips, port); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connectToAny() of a closed port = %v, want a refusal", err)
	}
}
