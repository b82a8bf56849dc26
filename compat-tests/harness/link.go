package harness

import (
	"net"
	"strconv"
	"sync"
	"testing"
)

// Link is a TCP proxy that injects network faults. It can be cut (connections are closed and new ones are refused),
// frozen (traffic is held, as in a network partition) or muted (requests arrive, but responses are held). Mend restores
// it.
type Link struct {
	t      testing.TB
	addr   string
	target string

	mu         sync.Mutex
	flowing    *sync.Cond
	frozen     bool
	muted      bool
	truncation *truncation  // applies to the next response; nil if there is none
	listener   net.Listener // nil while the link is cut
	conns      map[net.Conn]bool
}

// NewLink opens a link to target (host:port). The link is closed when the test finishes.
func NewLink(t testing.TB, ports *Ports, target string) *Link {
	t.Helper()
	return NewLinkAt(t, net.JoinHostPort("127.0.0.1", strconv.Itoa(ports.Next(t))), target)
}

// NewLinkAt is like NewLink, but listens on addr.
func NewLinkAt(t testing.TB, addr, target string) *Link {
	t.Helper()
	l := &Link{t: t, addr: addr, target: target, conns: map[net.Conn]bool{}}
	l.flowing = sync.NewCond(&l.mu)
	l.Restore()
	t.Cleanup(l.Cut)
	return l
}

// Addr returns the host:port on which the link listens.
func (l *Link) Addr() string { return l.addr }

// Cut closes all connections and refuses new ones.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listener != nil {
		_ = l.listener.Close()
		l.listener = nil
	}
	for c := range l.conns {
		_ = c.Close()
	}
	clear(l.conns)
	l.frozen, l.muted = false, false
	l.flowing.Broadcast()
}

// Freeze holds traffic in both directions.
func (l *Link) Freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen = true
}

// Mute holds the server's responses. Requests still reach the server and are executed.
func (l *Link) Mute() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.muted = true
}

type truncation struct {
	isSilent bool
	done     chan struct{}
}

// Truncate delivers only half of the next data from the server. It then closes that connection or, if isSilent is true, leaves
// it open and drops all further responses on it. The returned channel is closed when that has happened.
func (l *Link) Truncate(isSilent bool) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.truncation = &truncation{isSilent: isSilent, done: make(chan struct{})}
	return l.truncation.done
}

// Restore restores a link that was cut, frozen or muted.
func (l *Link) Restore() {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.frozen, l.muted = false, false
	l.flowing.Broadcast()
	if l.listener != nil {
		return
	}
	listener, err := net.Listen("tcp", l.addr)
	if err != nil {
		l.t.Fatalf("restore the link to %s: %v", l.target, err)
	}
	l.listener = listener
	go l.accept(listener)
}

func (l *Link) accept(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", l.target)
		if err != nil {
			_ = client.Close()
			continue
		}
		l.mu.Lock()
		if l.listener != listener { // the link was cut in the meantime
			l.mu.Unlock()
			_, _ = client.Close(), server.Close()
			return
		}
		l.conns[client], l.conns[server] = true, true
		l.mu.Unlock()
		go l.forward(client, server, false)
		go l.forward(server, client, true)
	}
}

// forward copies traffic in one direction, pausing while it is held. On an error or EOF it closes both connections.
func (l *Link) forward(from, to net.Conn, isResponse bool) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		l.mu.Lock()
		for l.frozen || l.muted && isResponse {
			l.flowing.Wait()
		}
		var cut *truncation
		if isResponse && n > 1 {
			cut = l.truncation
			l.truncation = nil
		}
		l.mu.Unlock()
		if cut != nil {
			_, _ = to.Write(buf[:n/2])
			close(cut.done)
			if cut.isSilent {
				return
			}
			break
		}
		if n > 0 {
			if _, werr := to.Write(buf[:n]); werr != nil {
				err = werr
			}
		}
		if err != nil {
			break
		}
	}
	_, _ = from.Close(), to.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, from)
	delete(l.conns, to)
}
