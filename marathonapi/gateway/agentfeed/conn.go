package agentfeed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/url"
	"strconv"
	"syscall"
	"time"

	"github.com/coder/websocket"

	"stadion/core/ctxtime"
	"stadion/marathonapi/client"
)

const (
	// maxSilence is the time without data after which an agent takes its server for frozen or cut off.
	maxSilence  = 3*heartbeatInterval + time.Second
	dialTimeout = 5 * time.Second
	minBackoff  = 200 * time.Millisecond
	maxBackoff  = 2 * time.Second
	// For failoverPeriod after the loss of a connection, the backoff stays below backoffPerAgent for each agent of the cluster. That
	// is about the time in which a server can accept them all.
	failoverPeriod  = 30 * time.Second
	backoffPerAgent = 400 * time.Microsecond
	// maxOverloadPause limits the additional pause after handshakes that have timed out.
	maxOverloadPause = 30 * time.Second
	maxUpdateBytes   = 256 << 20
)

var errSilent = errors.New("the server has stopped sending updates")

// Subscription describes an agent to the leader.
type Subscription struct {
	// ID is the name of the machine. The leader ignores it if the credentials name a machine.
	ID string
	// OnlyReports is set for a public gateway, which gets its routes from the API. It receives only empty updates.
	OnlyReports bool
	// Addresses is set by the leader if the credentials name a machine. See auth.Identity.
	Addresses func() []string
	// Known describes the apps that the agent has when it connects. Follow reads it between the calls of its functions, and accepts nil.
	Known *Digests
}

// Conn is an agent's connection to the leader. Receive and Send may run concurrently.
type Conn struct {
	socket *websocket.Conn
	agents int // the last Update.Agents; 0 if the leader has sent none
}

// Follow calls serve with one connection after another until ctx is canceled, and passes each failure to onError. It tries
// the servers in turn, because a standby forwards the connection.
func Follow(ctx context.Context, api *client.Client, s Subscription, serve func(*Conn) error, onError func(error)) {
	query := url.Values{"id": {s.ID}, "onlyReports": {strconv.FormatBool(s.OnlyReports)}}
	var retries backoff
	for server := 0; ; server++ {
		dialCtx, cancel := context.WithTimeout(ctx, dialTimeout)
		socket, err := api.DialAgentFeed(dialCtx, server, query, s.Known.header())
		hasTimedOut := err != nil && dialCtx.Err() != nil
		cancel()

		if err == nil {
			openedAt := time.Now()
			socket.SetReadLimit(maxUpdateBytes)
			conn := &Conn{socket: socket}
			err = serve(conn)
			_ = socket.CloseNow()
			if time.Since(openedAt) > maxBackoff {
				retries = backoff{agents: conn.agents, lostAt: time.Now()}
			}
		}
		if ctx.Err() != nil {
			return
		}
		onError(err)

		if retries.skipsPause(err) {
			continue
		}
		if !ctxtime.Sleep(ctx, retries.next(hasTimedOut)) {
			return
		}
	}
}

// backoff spaces the attempts to connect. The zero value is ready to use.
type backoff struct {
	base, overload time.Duration
	agents         int       // see Conn.agents
	lostAt         time.Time // when the last working connection ended
	hasSkipped     bool      // no pause has preceded the last attempt
}

// skipsPause reports whether the next attempt may follow a failure at once. A former leader whose process has exited would otherwise
// double the time for which an agent misses the new leader. At most every second pause is skipped, because all servers may be down.
func (b *backoff) skipsPause(err error) bool {
	b.hasSkipped = !b.hasSkipped && errors.Is(err, syscall.ECONNREFUSED)
	return b.hasSkipped
}

// next returns the pause after a failure. It is short, because an agent without a leader holds up releases. However, repeated
// timeouts suggest that the agents overload the servers, which would then spend all their time on abandoned handshakes.
func (b *backoff) next(hasTimedOut bool) time.Duration {
	limit := maxBackoff
	if b.agents > 0 && time.Since(b.lostAt) < failoverPeriod {
		limit = min(limit, time.Duration(b.agents)*backoffPerAgent)
	}

	b.base = max(min(2*b.base, limit), minBackoff)
	pause := b.base/2 + rand.N(b.base/2)
	if hasTimedOut {
		pause += rand.N(b.overload + 1)
		b.overload = min(max(2*b.overload, dialTimeout), maxOverloadPause)
	}
	return pause
}

// Receive waits for the next update. After an error, the connection is no longer usable.
func (c *Conn) Receive(ctx context.Context) (*Update, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxSilence, func() { cancel(errSilent) })
	defer silence.Stop()

	message, err := c.read(ctx, silence)
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	if err != nil {
		return nil, err
	}

	update, err := decodeUpdate(message)
	if err != nil {
		return nil, err
	}
	c.agents = cmp.Or(update.Agents, c.agents)
	return update, nil
}

func (c *Conn) read(ctx context.Context, silence *time.Timer) ([]byte, error) {
	_, message, err := c.socket.Reader(ctx)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(progressReader{message, silence})
}

// progressReader restarts a timer at each read, so that a large update can cross a slow network.
type progressReader struct {
	io.Reader
	silence *time.Timer
}

func (r progressReader) Read(p []byte) (int, error) {
	r.silence.Reset(maxSilence)
	return r.Reader.Read(p)
}

// Send sends a report. It omits responses that exceed the size limit, because kills may be waiting for the report.
func (c *Conn) Send(ctx context.Context, report Report) error {
	message, err := json.Marshal(report)
	if err != nil {
		return err
	}

	if len(message) > maxReportBytes && report.Responses != nil {
		report.Responses = nil
		return c.Send(ctx, report)
	}
	return c.socket.Write(ctx, websocket.MessageText, message)
}
