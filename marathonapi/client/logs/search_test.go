package logs

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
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

// U-51: The latest lines of an app include the last words of an instance that has just crashed, however busy its peers are.
func TestLatestLinesKeepACrash(t *testing.T) {
	const crashedAt = 1000
	list := types.InstanceList{
		Rows: []types.InstanceStatus{{ID: "1", Host: "h", Tasks: []core.TaskID{"busy"}}},
		Ended: []types.InstanceStatus{
			{ID: "2", Host: "h", Tasks: []core.TaskID{"crashed"}, Status: core.StatusEnded, Failed: true, Since: atSecond(crashedAt)},
			{ID: "3", Host: "h", Tasks: []core.TaskID{"stopped"}, Status: core.StatusEnded, Since: atSecond(crashedAt)},
			{ID: "4", Host: "h", Tasks: []core.TaskID{"old"}, Status: core.StatusEnded, Failed: true, Since: atSecond(1)},
		},
	}
	logs := map[string]string{"busy": strings.Repeat(atSecond(crashedAt-1).String()+" served\n", 50), "stopped": "stale\n", "old": "stale\n"}
	api := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v2/status/instances":
			_ = json.NewEncoder(w).Encode(list)
		case strings.HasSuffix(r.URL.Path, "/logs"):
			stdoutOf(logs)(w, r)
		default:
			fmt.Fprint(w, `{}`)
		}
	})

	now := atSecond(crashedAt + 1)
	sources, _, err := Find(t.Context(), api, Selection{ID: "/web", Limit: 9, FailedSince: now.Add(-time.Minute)})
	if err != nil {
		t.Fatal(err)
	}

	for seed := range uint64(50) {
		text, _ := generateLog(rand.New(rand.NewPCG(seed, 0)), "crashed")
		logs["crashed"] = text + []string{"FATAL last\n", "Error: last\n", atSecond(crashedAt).String() + " last\n"}[seed%3]

		q := Query{Tail: 20, MaxLines: 20, MaxBytes: 1 << 20, Now: func() core.Timestamp { return now }}
		log, err := Read(t.Context(), api, sources, q)
		if err != nil {
			t.Fatal(err)
		}
		if found := joinLines(log); !strings.Contains(found, " last\n") || strings.Contains(found, "stale") {
			t.Fatalf("seed %d: want the last line of the crash and no other terminated task, got:\n%s", seed, found)
		}
	}
}
