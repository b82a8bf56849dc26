package cli

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"stadion/core/words"
)

const (
	pollEvery       = 250 * time.Millisecond
	heartbeat       = 45 * time.Second // a pipeline gets at least a line a minute (U-32)
	pipelineTimeout = 15 * time.Minute
	maxOutage       = 2 * time.Minute // for which no server may answer during a wait
)

// progress is how far something has come.
type progress struct {
	text  string
	drawn string // the same with cells, for a terminal; may be empty
	why   string // the server's sentence of what it waits for
}

// ticking is what differs in a sentence that only has become older.
var ticking = regexp.MustCompile(`\d+\W+(s|min|h|times)\b`)

func (p *progress) String() string { return strings.TrimSuffix(p.text+". "+p.why, ". ") }

// limit is how long a command waits; 0: for ever (U-31).
func (c *call) limit() time.Duration {
	if !c.command.Flags().Changed("timeout") && !c.interactive() {
		return pipelineTimeout
	}
	return c.timeout
}

// poll shows what look tells until that is nil or an error. It outlasts a change of the leader. again is the command
// that goes on waiting.
func (c *call) poll(limit time.Duration, again string, look func() (*progress, error)) error {
	defer c.log.redraw()
	began := time.Now()
	answered, printed, last := began, began, ""
	for {
		asked := time.Now()
		p, err := look()
		switch {
		case c.ctx.Err() != nil:
			return fail(exitInterrupt, "Interrupted.").help("It goes on. Look again: %s", again)
		case err != nil && failed(err).Code == exitNoServer && time.Since(answered) < maxOutage:
			p = &progress{text: "no server answers; trying again"}
		case err != nil || p == nil:
			return err
		default:
			answered = time.Now()
		}
		if limit > 0 && time.Since(began) >= limit {
			return fail(exitTimeout, "Not done after %s: %s", words.Duration(limit), p).
				help("It goes on. Look again: %s", again)
		}
		if news := ticking.ReplaceAllString(p.String(), ""); c.log.ansi {
			c.log.redraw("  "+cmp.Or(p.drawn, p.text)+"   "+words.Duration(time.Since(began)), "  "+p.why,
				"Ctrl-C leaves it running.")
		} else if news != last || time.Since(printed) >= heartbeat {
			c.log.line("%s", p)
			last, printed = news, time.Now()
		}
		// A server that takes long to answer is asked less often. Ctrl-C is met above.
		_ = c.pause(min(max(pollEvery, 4*time.Since(asked)), 5*time.Second))
	}
}
