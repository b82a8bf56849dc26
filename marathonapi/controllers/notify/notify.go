package notify

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/fair"
	"stadion/core/outbound"
)

// Config configures the channels of a Notifier. A channel whose address is empty is disabled.
type Config struct {
	Cluster                                      string // cluster name for subject lines
	MailServer, MailUser, MailPassword, MailFrom string
	// use implicit TLS; otherwise, STARTTLS is used only if MailUser is set
	MailTLS                 bool
	SlackURL, MattermostURL string
	URL, Credentials        string // HTTP endpoint and its user:password
}

const (
	// MaxPending limits the number of notifications queued for one channel. When the limit is exceeded, the channel
	// finds the group that has the most queued notifications and drops that group's newest one.
	MaxPending      = 1000
	maxSendAttempts = 3
	initialBackoff  = time.Second // initial retry backoff, which doubles each time
	sendTimeout     = 10 * time.Second
)

// Notifier delivers messages to every configured channel and retries failed deliveries. Waiting messages are lost when
// the process exits.
type Notifier struct {
	cfg       Config
	onFailure func(error)
	channels  []*channel
}

// channel delivers notifications to one service, one message at a time. Apps and jobs take turns, so that an app or job
// with many recipients or messages does not delay the others.
type channel struct {
	name     string
	perOwner bool
	send     func(ctx context.Context, m *Message, to string) error
	wake     chan struct{}

	mu       sync.Mutex
	pending  fair.Queue[*delivery]
	retrying int // number of deliveries waiting for a retry; they are not in pending
}

// Message is the content of a notification. All channels share it, so it must not be modified after Send.
type Message struct {
	Path          core.PathID // app or job that the message is about; used for fair queueing
	About         string      // name of that app or job in error messages, such as "job backup"
	Subject, Text string
	Recipients    string            // comma-separated; email skips entries that are not addresses
	Fields        map[string]string // further fields for the HTTP endpoint
}

// delivery is the progress of one message on one channel.
type delivery struct {
	*Message
	recipients string // comma-separated owners that are still to be notified
	attempts   int    // failed attempts for the first remaining recipient
}

// New returns a Notifier, which delivers messages only while Run is running. It calls onFailure for each notification
// that it abandons.
func New(cfg Config, onFailure func(error)) *Notifier {
	n := &Notifier{cfg: cfg, onFailure: onFailure}
	add := func(address, name string, perOwner bool, send func(context.Context, *Message, string) error) {
		if address != "" {
			n.channels = append(n.channels,
				&channel{name: name, perOwner: perOwner, send: send, wake: make(chan struct{}, 1)})
		}
	}

	add(cfg.MailServer, "mail", true, n.sendMail)
	add(cfg.URL, "HTTP", true, n.sendHTTP)
	add(cfg.SlackURL, "Slack", false, newChatSender(cfg.SlackURL))
	add(cfg.MattermostURL, "Mattermost", false, newChatSender(cfg.MattermostURL))
	return n
}

// IsEnabled reports whether any channel is configured.
func (n *Notifier) IsEnabled() bool { return len(n.channels) > 0 }

// Send queues a message on every channel and prefixes its subject with the cluster's name. It never waits for a
// delivery.
func (n *Notifier) Send(m Message) {
	if n.cfg.Cluster != "" {
		m.Subject = "[" + n.cfg.Cluster + "] " + m.Subject
	}
	for _, c := range n.channels {
		n.enqueue(c, &delivery{Message: &m, recipients: m.Recipients})
	}
}

// enqueue adds a delivery to a channel's queue. If the queue is then over its limit, enqueue drops a delivery (see
// MaxPending).
func (n *Notifier) enqueue(c *channel, d *delivery) {
	var dropped *delivery
	c.mu.Lock()
	c.pending.Push(d.Path, d)
	if c.pending.Waiting()+c.retrying > MaxPending {
		dropped = c.pending.Evict()
	}
	c.mu.Unlock()

	if dropped != nil {
		n.onFailure(fmt.Errorf("%s, %s: dropped because %d notifications are waiting", c.name, dropped.About,
			MaxPending))
	}

	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Run sends notifications until ctx is done. The channels are independent of each other.
func (n *Notifier) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, c := range n.channels {
		wg.Go(func() {
			for ctx.Err() == nil {
				if d, ok := c.next(); ok {
					n.sendNext(ctx, c, d)
					continue
				}
				select {
				case <-c.wake:
				case <-ctx.Done():
				}
			}
		})
	}
	wg.Wait()
}

// next removes and returns the next delivery in the queue.
func (c *channel) next() (*delivery, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, ok := c.pending.Start()
	if ok {
		c.pending.Finish(d.Path, d)
	}
	return d, ok
}

// sendNext makes one attempt to notify the first recipient of a delivery. If the attempt fails and can be retried,
// sendNext queues the retry. Otherwise, it queues a delivery to the remaining recipients, if there are any.
func (n *Notifier) sendNext(ctx context.Context, c *channel, d *delivery) {
	to, rest := d.recipients, ""
	if c.perOwner {
		to, rest, _ = strings.Cut(d.recipients, ",")
	}

	sendCtx, cancel := context.WithTimeout(ctx, sendTimeout)
	err := c.send(sendCtx, d.Message, strings.TrimSpace(to))
	cancel()

	// A message that has only waited for the end of a pause keeps its attempts.
	backoff := initialBackoff << d.attempts
	pause, isPaused := errors.AsType[*outbound.PauseError](err)
	if isPaused {
		backoff = max(backoff, pause.Delay)
	}
	if !isPaused || pause.WasSent {
		d.attempts++
	}

	mayRetry := d.attempts < maxSendAttempts && ctx.Err() == nil
	if err != nil && mayRetry {
		c.addRetrying(1)
		time.AfterFunc(backoff, func() {
			c.addRetrying(-1)
			n.enqueue(c, d)
		})
		return
	}

	if err != nil {
		n.onFailure(fmt.Errorf("%s, %s: %w", c.name, d.About, err))
	}
	if rest != "" {
		n.enqueue(c, &delivery{Message: d.Message, recipients: rest})
	}
}

func (c *channel) addRetrying(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retrying += delta
}
