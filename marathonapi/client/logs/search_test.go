package logs

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"stadion/core"
)

// writtenLine is a line of a generated log. Its times are seconds after 12:00.
type writtenLine struct {
	word     string // unique
	at       int    // when it was really written
	from, to int    // the neighboring timestamps, which are all that a reader can know
	hasTime  bool
}

// generateLog returns a log in which up to two minutes pass between a timestamp and the errors that follow it.
func generateLog(random *rand.Rand, name string) (text string, lines []writtenLine) {
	errorForms := []string{
		"Traceback (most recent call last):\n  File \"shop.py\", line 2\n    pay()\nValueError: %s\n",
		"Error: connect ECONNREFUSED %s\n",
		"\tat %s(Shop.java:1)\n",
		"FATAL %s\n",
	}

	var now, stampedAt int
	for n := range 1 + random.IntN(8) {
		now += 1 + random.IntN(120)
		l := writtenLine{word: fmt.Sprintf("needle-%s-%d.", name, n), at: now, from: stampedAt, to: 1 << 20}
		if l.hasTime = random.IntN(2) == 0; !l.hasTime {
			text += fmt.Sprintf(errorForms[random.IntN(len(errorForms))], l.word)
			lines = append(lines, l)
			continue
		}

		for earlier := range lines {
			lines[earlier].to = min(lines[earlier].to, now)
		}
		stampedAt, l.from, l.to = now, now, now
		text += atSecond(now).String() + " " + l.word + "\n"
		lines = append(lines, l)
	}
	return text, lines
}

func joinLines(log *Log) string {
	var text strings.Builder
	for _, e := range log.Entries {
		text.WriteString(strings.Join(e.Lines, ""))
	}
	return text.String()
}

// U-51: A search returns every line that may lie in its period. If it returns a line from outside the period, it has a note.
func TestPeriodKeepsEveryLineThatMayLieInIt(t *testing.T) {
	logs := map[string]string{}
	api := serve(t, stdoutOf(logs))

	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		text, lines := generateLog(random, "a")
		logs["a"] = text

		since := random.IntN(600)
		until := since + random.IntN(300)
		q := Query{Search: "needle", Since: atSecond(since), Until: atSecond(until), MaxBytes: 1 << 20,
			Now: func() core.Timestamp { return atSecond(1000) }}
		log, err := Read(t.Context(), api, sourcesOf(logs), q)
		if err != nil {
			t.Fatal(err)
		}

		found := joinLines(log)
		for _, l := range lines {
			isFound, mayOverlap := strings.Contains(found, l.word), l.from <= until && l.to >= since
			isUnexplained := isFound && (l.at < since || l.at > until) && len(log.Notes) == 0

			// A stack trace brings the line before it along.
			isNeedless := isFound && !mayOverlap && !l.hasTime
			if (mayOverlap && !isFound) || isUnexplained || isNeedless {
				t.Fatalf("seed %d, period %d to %d: line %+v, found %t, notes %v, in the log:\n%s",
					seed, since, until, l, isFound, log.Notes, text)
			}
		}
	}
}
