package chronos

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/mail"
	"net/smtp"
	"strconv"
	"strings"
	"sync"
	"time"

	"stadion/core"
)

// Notifications say how owners are told of their jobs (chronos.md 10). A channel without an address is off.
type Notifications struct {
	Cluster                                      string // named in subjects
	MailServer, MailUser, MailPassword, MailFrom string
	MailTLS                                      bool // from the first byte; else only before a password is sent
	SlackURL, MattermostURL                      string
	URL, Credentials                             string // user:password
}

const (
	// MaxPending bounds the notifications that wait for one channel; further ones are dropped.
	MaxPending  = 1000
	sendTries   = 3
	sendPause   = time.Second // before the second try; doubles
	sendTimeout = 10 * time.Second
)

// Notifier tells owners when a job is deleted or disabled, or a run has failed for good. What waits is lost with the
// process.
type Notifier struct {
	cfg      Notifications
	failed   func(error)
	channels []channel
}

type channel struct {
	name     string
	perOwner bool
	send     func(context.Context, *notice) error
	pending  chan core.Event
}

type notice struct {
	subject, message, to string
	job                  definition
	counters             core.JobCounters
}

// NewNotifier makes a notifier that sends while Run runs. failed hears of each notification that is given up.
func NewNotifier(cfg Notifications, failed func(error)) *Notifier {
	n := &Notifier{cfg: cfg, failed: failed}
	add := func(address, name string, perOwner bool, send func(context.Context, *notice) error) {
		if address != "" {
			n.channels = append(n.channels, channel{name, perOwner, send, make(chan core.Event, MaxPending)})
		}
	}
	add(cfg.MailServer, "mail", true, n.sendMail)
	add(cfg.URL, "HTTP", true, n.sendHTTP)
	add(cfg.SlackURL, "Slack", false, chat(cfg.SlackURL))
	add(cfg.MattermostURL, "Mattermost", false, chat(cfg.MattermostURL))
	return n
}

var subjects = map[string]string{core.RunFailed: "job '%s' failed!", core.JobDisabled: "job '%s' disabled",
	core.JobDeleted: "Your job '%s' was deleted!"}

// Publish takes the events of a batch. It never waits.
func (n *Notifier) Publish(events []core.Event) {
	for _, c := range n.channels {
		for _, e := range events {
			b, ok := e.Body.(*core.JobEvent)
			if !ok || b.Dialect != core.Chronos || subjects[e.Type] == "" || b.State == string(core.StateStopped) {
				continue
			}
			select {
			case c.pending <- e:
			default:
				n.failed(fmt.Errorf("%s, job %s: %d notifications wait already", c.name, b.JobID, MaxPending))
			}
		}
	}
}

// Run sends until ctx ends, each channel at its own pace.
func (n *Notifier) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, c := range n.channels {
		wg.Go(func() {
			for ctx.Err() == nil {
				select {
				case e := <-c.pending:
					n.deliver(ctx, c, e)
				case <-ctx.Done():
				}
			}
		})
	}
	wg.Wait()
}

func (n *Notifier) deliver(ctx context.Context, c channel, e core.Event) {
	b := e.Body.(*core.JobEvent)
	m := &notice{subject: "[Chronos] " + fmt.Sprintf(subjects[e.Type], b.JobID), job: definitionOf(b.Job),
		message: strings.TrimSpace(e.At.String() + " " + b.Message), counters: b.Counters}
	if n.cfg.Cluster != "" {
		m.subject = "[" + n.cfg.Cluster + "] " + m.subject
	}
	if b.TaskID != "" {
		m.message += fmt.Sprintf("\nAttempts: %d\nTask id: %s", b.Attempt, b.TaskID)
	}
	owners := []string{m.job.Owner}
	if c.perOwner {
		owners = strings.Split(m.job.Owner, ",")
	}
	for _, owner := range owners {
		m.to = strings.TrimSpace(owner)
		if err := c.try(ctx, m); err != nil {
			n.failed(fmt.Errorf("%s, job %s: %w", c.name, b.JobID, err))
		}
	}
}

func (c *channel) try(ctx context.Context, m *notice) error {
	for n, pause := 1, sendPause; ; n, pause = n+1, 2*pause {
		once, cancel := context.WithTimeout(ctx, sendTimeout)
		err := c.send(once, m)
		cancel()
		if err == nil || n == sendTries {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

func chat(url string) func(context.Context, *notice) error {
	return func(ctx context.Context, m *notice) error {
		return post(ctx, url, "", map[string]string{"text": m.subject + ": " + m.message})
	}
}

func (n *Notifier) sendHTTP(ctx context.Context, m *notice) error {
	j, c := &m.job, &m.counters
	return post(ctx, n.cfg.URL, n.cfg.Credentials, map[string]string{"subject": m.subject, "message": m.message,
		"to": m.to, "job": j.Name, "command": j.Command, "cpus": text(j.CPUs), "mem": text(j.Mem),
		"softError": strconv.FormatBool(j.SoftError), "errorCount": strconv.Itoa(c.Failures),
		"errorsSinceLastSuccess": strconv.Itoa(c.InARow), "lastError": timeText(c.LastFailure),
		"lastSuccess": timeText(c.LastSuccess), "retries": strconv.Itoa(j.Retries),
		"successCount": strconv.Itoa(c.Successes), "executor": j.Executor, "executorFlags": j.ExecutorFlags,
		"uris": strings.Join(urisOf(j.fetches()), ",")})
}

func post(ctx context.Context, url, credentials string, fields map[string]string) error {
	body, err := core.EncodeJSON(fields)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if user, password, ok := strings.Cut(credentials, ":"); ok {
		req.SetBasicAuth(user, password)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return errors.Unwrap(err) // without the URL, which is the secret of a web hook
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("answered with %s", res.Status)
	}
	return nil
}

func (n *Notifier) sendMail(ctx context.Context, m *notice) error {
	if !strings.Contains(m.to, "@") { // no owner, or the name of a team
		return nil
	}
	to, err := mail.ParseAddress(m.to)
	if err != nil {
		return err
	}
	from, err := mail.ParseAddress(n.cfg.MailFrom)
	if err != nil {
		return err
	}
	c, err := n.dialMail(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(c.Mail(from.Address), c.Rcpt(to.Address)); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "From: %s\nTo: %s\nSubject: %s\nDate: %s\nContent-Type: text/plain; charset=utf-8\n\n%s\n",
		from, to, mime.QEncoding.Encode("utf-8", m.subject), time.Now().Format(time.RFC1123Z), m.message)
	err = errors.Join(err, w.Close())
	_ = c.Quit() // the mail is taken or refused by now
	return err
}

// dialMail opens a session that ends with ctx.
func (n *Notifier) dialMail(ctx context.Context) (*smtp.Client, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.cfg.MailServer)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(n.cfg.MailServer)
	secure := &tls.Config{ServerName: host}
	if n.cfg.MailTLS {
		conn = tls.Client(conn, secure)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c, err := smtp.NewClient(conn, host)
	if err != nil || n.cfg.MailUser == "" {
		return c, err
	}
	if offered, _ := c.Extension("STARTTLS"); offered {
		if err := c.StartTLS(secure); err != nil {
			return nil, err
		}
	}
	return c, c.Auth(smtp.PlainAuth("", n.cfg.MailUser, n.cfg.MailPassword, host))
}
