package ui

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"sync"
	"time"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
)

const (
	// submissionField holds a random value that identifies one rendering of a form.
	submissionField = "once"

	maxSubmissions    = 4096             // that the server remembers; beyond that, it forgets the oldest
	redirectRetention = 10 * time.Minute // how long a repeated submission leads to the page of the first
	submissionTimeout = 5 * time.Minute
)

// submission is the first request that a form has sent with certain values.
type submission struct {
	key  [sha256.Size]byte
	done chan struct{}
	// repeat responds to a repetition. It may be read once done is closed, and is nil if the request has changed nothing.
	repeat func(*page) error
}

// submissionLog gives a double click or a reload the response of the first request. The zero value is empty.
//
// A new leader has an empty log. Each form is therefore also bound to state that its own action changes: a dialog by its fingerprint,
// and the other forms by the version that they replace.
type submissionLog struct {
	mu      sync.Mutex
	entries []*submission // oldest first
}

// claim returns the submission with a key. If isNew is set, the caller must carry it out and close its channel.
func (l *submissionLog) claim(key [sha256.Size]byte) (s *submission, isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.entries {
		if s.key == key {
			return s, false
		}
	}

	if len(l.entries) == maxSubmissions {
		l.entries = slices.Delete(l.entries, 0, 1)
	}
	s = &submission{key: key, done: make(chan struct{})}
	l.entries = append(l.entries, s)
	return s, true
}

func (l *submissionLog) forget(s *submission) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = slices.DeleteFunc(l.entries, func(other *submission) bool { return other == s })
}

// SubmissionInput renders the hidden field that protects a form against a repeated submission.
func (p *page) SubmissionInput() template.HTML {
	return template.HTML(`<input type="hidden" name="` + submissionField + `" value="` + rand.Text() + `">`)
}

// repeatWith records that the request has made its change. For the given time, a repetition gets the response of respond.
func (p *page) repeatWith(retention time.Duration, respond func(*page) error) {
	p.repeat, p.repeatRetention = respond, retention
}

// serveOnce calls serve, unless the same user has already submitted the same form with the same values and thereby made a change.
func (p *page) serveOnce(serve func() error) error {
	if p.r.Method != http.MethodPost || !p.r.PostForm.Has(submissionField) {
		return serve()
	}

	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", p.Cluster.User, p.r.URL.RequestURI(), p.r.PostForm.Encode()))
	s, isNew := p.submissions.claim(key)
	for ; !isNew; s, isNew = p.submissions.claim(key) {
		if err := awaitSubmission(p.r.Context(), s); err != nil {
			return err
		}
		if s.repeat != nil {
			auth.AuditRecordFrom(p.r.Context()).MarkDryRun()
			return s.repeat(p)
		}
	}

	defer func() {
		log := &p.submissions
		if s.repeat = p.repeat; s.repeat == nil {
			log.forget(s)
		} else {
			time.AfterFunc(p.repeatRetention, func() { log.forget(s) })
		}
		close(s.done)
	}()

	// The second click of a double click aborts the first request, whose result the second request needs.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.r.Context()), submissionTimeout)
	defer cancel()
	p.r = p.r.WithContext(ctx)
	return serve()
}

func awaitSubmission(ctx context.Context, s *submission) error {
	defer limits.Pause(ctx)() // The first request may need the turn of this one.
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
