package overload

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// TestExpensiveDefinitions_Slow sends definitions that are designed to be expensive. Each must be rejected with the limit that it
// exceeds, or be accepted while other clients keep writing. The latency of those clients is reported but not checked.
func TestExpensiveDefinitions_Slow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, "--attributes", "rack:r%d")
	list := func(n int, each func(int) any) (out []any) {
		for i := range n {
			out = append(out, each(i))
		}
		return out
	}
	table := func(n, length int) object {
		out := object{}
		for i := range n {
			out[fmt.Sprintf("l%d", i)] = strings.Repeat("v", length)
		}
		return out
	}
	like := func(pattern string) func(int) any {
		return func(i int) any { return []any{"rack", "UNLIKE", pattern + fmt.Sprintf("-%d", i)} }
	}
	for _, c := range []struct {
		name      string
		instances int
		more      object
		bound     string // empty if the definition is accepted
	}{
		{"patterns", 1, object{"constraints": list(200, like(strings.Repeat(".{1000}", 200)))}, "20000 steps"},
		{"patterns-taken", 3, object{"constraints": list(19, like("(?:.?){500}"))}, ""},
		{"alternatives", 1, object{"constraints": list(1, like(strings.Repeat("name|", 10000)))}, "32768 bytes"},
		{"classes", 1, object{"constraints": list(100, like(`(?i)[\pL\pN]{300}`))}, "20000 steps"},
		{"constraints", 100, object{"constraints": list(5000, func(i int) any {
			return []any{"hostname", "MAX_PER", fmt.Sprint(100 + i)}
		})}, "200"},
		{"constraints-taken", 100, object{"constraints": list(200, func(i int) any {
			return []any{"hostname", "MAX_PER", fmt.Sprint(100 + i)}
		})}, ""},
		{"ports", 1, object{"portDefinitions": list(9000, func(int) any { return object{"port": 0} })}, "1000"},
		{"ports-taken", 20, object{"portDefinitions": list(1000, func(int) any { return object{"port": 0} })}, ""},
		{"labels", 500, object{"labels": table(25000, 1)}, "2000"},
		{"labels-taken", 100, object{"labels": table(2000, 1)}, ""},
		{"long-labels-taken", 200, object{"labels": table(2000, 170)}, ""},
		{"long-env-taken", 200, object{"env": table(4, 90000)}, ""},
		{"long-cmd-taken", 200, object{"cmd": strings.Repeat("x", 360000)}, ""},
		{"checks", 100, object{"healthChecks": list(3000, func(i int) any {
			return object{"protocol": "TCP", "port": i + 1}
		})}, "50"},
		{"instances", 2000000000, nil, "200000"},
	} {
		others := w.clientsEvery(time.Millisecond)
		body := app("/"+c.name, c.instances, c.more)
		if c.bound != "" {
			if a := w.api.Must(http.MethodPost, "/v2/apps", body, 422); !strings.Contains(string(a.Body), c.bound) {
				t.Errorf("%s: body = %.300s, want it to name the limit", c.name, a.Body)
			}
		} else {
			w.api.Must(http.MethodPost, "/v2/apps", body, 201)
			w.awaitRunning("/"+c.name, c.instances)
			w.api.Must(http.MethodDelete, "/v2/apps/"+c.name, nil, 200)
			harness.Await(t, patience, c.name+" is gone", func() (bool, string) {
				a, err := w.api.Try(http.MethodGet, "/v2/apps/"+c.name, nil)
				return err == nil && a.Status == http.StatusNotFound, fmt.Sprint(a.Status, err)
			})
		}
		others.sendRequest(0) // a rejection may finish before their next request
		others.verify(c.name, room)
	}
}
