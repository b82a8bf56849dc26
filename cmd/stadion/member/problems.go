package member

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/cmd/stadion/installation"
	"stadion/core/format"
)

const (
	// lastingFailureTime is how long a task must fail before the server reports it. Most tasks fail while a cluster starts.
	lastingFailureTime = time.Minute
	maxProblemRunes    = 400
)

// problemFile passes the lasting failures of the periodic tasks to the server of the pod, which reports them like those of a
// machine service. The zero value is ready to use, and is safe for concurrent use.
type problemFile struct {
	mu       sync.Mutex
	failures map[string]taskFailure // by the task's log message
	written  *string                // nil before the first write
}

type taskFailure struct {
	since time.Time
	err   error
}

// record stores the result of a task, and updates installation.SidecarProblemsFile.
func (p *problemFile) record(l installation.Layout, message string, result error, now time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.failures == nil {
		p.failures = map[string]taskFailure{}
	}
	if result == nil {
		delete(p.failures, message)
	} else if previous, wasFailing := p.failures[message]; wasFailing {
		p.failures[message] = taskFailure{previous.since, result}
	} else {
		p.failures[message] = taskFailure{now, result}
	}

	var sentences []string
	for _, name := range slices.Sorted(maps.Keys(p.failures)) {
		if f := p.failures[name]; now.Sub(f.since) >= lastingFailureTime {
			text := "its sidecar " + strings.TrimSuffix(name, "; retrying") + ": " + f.err.Error()
			sentences = append(sentences, format.Sentence(format.Truncate(text, maxProblemRunes)))
		}
	}

	contents := strings.Join(sentences, " ")
	if p.written != nil && *p.written == contents {
		return nil
	}
	if err := l.Write(installation.SidecarProblemsFile, []byte(contents), installation.ForServer); err != nil {
		return err
	}
	p.written = &contents
	return nil
}
