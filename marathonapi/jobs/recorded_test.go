package jobs_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/offers"
)

// TestRecordings replays the recordings of the real Chronos and Metronome, which testdata/README.md describes.
func TestRecordings(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.json")
	manual, err := os.ReadFile("../../cmd/stadion/docs/reference-job-schedulers.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d recordings; reading the manual: %v", len(files), err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range gjson.GetBytes(data, "cases").Array() {
			t.Run(c.Get("name").Str, func(t *testing.T) {
				found := newReplay(t, gjson.GetBytes(data, "timed").Bool()).play(c.Get("steps"))
				var declared []string
				for _, difference := range c.Get("differences").Array() {
					declared = append(declared, difference.Str)
				}
				if !slices.Equal(found, declared) {
					encoded, _ := json.Marshal(found)
					t.Errorf("differences = %s, want %q", encoded, declared)
				}
				if topic := c.Get("topic").Str; len(declared) > 0 && !strings.Contains(string(manual), "\n| "+topic+" |") {
					t.Errorf("the manual does not declare the difference %q", topic)
				}
			})
		}
	}
}

// replay plays one recorded case on the rig's clock.
type replay struct {
	*rig
	began      core.Timestamp
	runsTasks  bool
	isRelative bool   // the requests contain relative times
	output     string // the file to which tasks write
	runID      string
	tasks      []replayedTask
}

type replayedTask struct {
	*offers.TaskInfo
	endsAt core.Timestamp
	state  string
}

func newReplay(t *testing.T, runsTasks bool) *replay {
	r := newRig(t, func(c *jobrunner.Config) { c.ChronosRetryMs = 3000 })
	r.now = core.NewTimestamp(time.Date(2026, 12, 28, 12, 0, 30, 0, time.UTC))
	r.failOver(0)
	return &replay{rig: r, began: r.now, runsTasks: runsTasks, output: filepath.Join(t.TempDir(), "output")}
}

// tick advances the clock by a second. A task's command runs at once, and its calls of sleep delay only its final status.
func (r *replay) tick() {
	r.wait(time.Second)
	if !r.runsTasks {
		return
	}
	r.tasks = slices.DeleteFunc(r.tasks, func(task replayedTask) bool {
		if slices.Contains(r.killed, core.TaskID(task.TaskID)) {
			task.state = "KILLED"
		} else if task.endsAt > r.now {
			return false
		}
		r.sendStatus(task.state, task.TaskInfo)
		return true
	})
	for _, task := range r.offer(64) {
		args := task.Command.Arguments
		if task.Command.Shell {
			args = []string{"sh", "-c", "sleep() { printf $1; }; " + *task.Command.Value}
		}
		command := exec.Command(args[0], args[1:]...)
		command.Env = []string{"PATH=" + os.Getenv("PATH")}
		for _, v := range task.Command.Env {
			command.Env = append(command.Env, v.Name+"="+v.Value)
		}
		slept, err := command.Output()
		seconds, _ := strconv.Atoi(string(slept))
		state := "FINISHED"
		if err != nil {
			state = "FAILED"
		}
		r.sendStatus("RUNNING", task)
		r.tasks = append(r.tasks, replayedTask{task, r.now.Add(time.Duration(seconds) * time.Second), state})
	}
}

func (r *replay) lines() []any {
	data, _ := os.ReadFile(r.output) // the first task creates the file
	lines := []any{}
	for line := range strings.Lines(string(data)) {
		lines = append(lines, r.mask(strings.TrimSuffix(line, "\n"), ""))
	}
	return lines
}

// play performs the steps and returns the differences from the real program.
func (r *replay) play(steps gjson.Result) (found []string) {
	r.isRelative = strings.Contains(steps.Get("#.body").Raw, "@NOW")
	for _, step := range steps.Array() {
		for r.now.Sub(r.began).Seconds() < step.Get("at").Num {
			r.tick()
		}
		for left := cmp.Or(step.Get("within").Int(), 90); left > 0 && len(r.lines()) < int(step.Get("lines").Int()); left-- {
			r.tick()
		}
		for range step.Get("sleep").Int() {
			r.tick()
		}
		request := step.Get("do").Str
		if request == "read" {
			found = append(found, compareValues("lines", step.Get("real.lines").Value(), r.lines())...)
			continue
		}
		status, contentType, body := r.perform(step)
		want := step.Get("real")
		switch wantStatus := int(want.Get("status").Int()); {
		case status >= 500:
			r.Fatalf("%s: status %d: %v", request, status, body)
		case wantStatus == 0 || wantStatus >= 500: // the real program failed, so its later responses prove nothing
			return found
		case status != wantStatus:
			found = append(found, fmt.Sprintf("%s: status %d", request, status))
			if !strings.HasPrefix(request, "GET") {
				return found
			}
		case status >= 400:
			fields, _ := body.(map[string]any)
			for _, name := range want.Get("body.@keys").Array() {
				if name.Str != "" && fields[name.Str] == nil {
					found = append(found, request+": the error lacks "+name.Str)
				}
			}
		case strings.HasSuffix(request, "/csv"):
			found = append(found, compareValues("csv", slices.Sorted(strings.FieldsSeq(want.Get("body").Str)),
				slices.Sorted(strings.FieldsSeq(fmt.Sprint(body))))...)
		default:
			found = slices.Concat(found, compareValues("type", want.Get("type").Str, contentType),
				compareValues("", want.Get("body").Value(), body))
		}
	}
	return found
}

var (
	relativeTime = regexp.MustCompile(`@NOW[+-]\d+@`)
	absoluteTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:?\d\d)`)
	anyUUID      = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	anyRunID     = regexp.MustCompile(`20\d{12}[A-Za-z0-9]{5}`)
	anyDigit     = regexp.MustCompile(`\d`)
)

func (r *replay) fill(s string) string {
	s = relativeTime.ReplaceAllStringFunc(s, func(match string) string {
		seconds, _ := strconv.Atoi(strings.Trim(match, "@NOW"))
		return r.began.Add(time.Duration(seconds) * time.Second).Time().Format(time.RFC3339)
	})
	return strings.NewReplacer("@OUT@", r.output, "@RUN@", r.runID).Replace(s)
}

// perform sends the request of a step and returns the response in the form of the recordings.
func (r *replay) perform(step gjson.Result) (status int, contentType string, body any) {
	requestType := "application/json"
	if step.Get("type").Exists() || !step.Get("body").Exists() && !step.Get("raw").Exists() {
		requestType = step.Get("type").Str
	}
	w := r.send(r.fill(step.Get("do").Str), r.fill(step.Get("body").Raw+step.Get("raw").Str), "Content-Type", requestType)
	if strings.HasPrefix(step.Get("do").Str, "HEAD") {
		w.Body.Reset()
	}
	if w.Body.Len() > 0 {
		contentType, _, _ = strings.Cut(w.Header().Get("Content-Type"), ";")
	}
	body = w.Body.String()
	if json.Valid(w.Body.Bytes()) {
		body = gjson.Parse(w.Body.String()).Value()
	}
	if step.Get("name").Exists() && w.Code == 200 && gjson.Parse(w.Body.String()).IsArray() {
		body = gjson.Get(w.Body.String(), "#(name=="+step.Get("name").Raw+")").Value()
	}
	fields, _ := body.(map[string]any)
	if strings.HasSuffix(step.Get("do").Str, "/runs") && w.Code == 201 {
		r.runID = fmt.Sprint(fields["id"])
		fields["status"] = "INITIAL" // this is a race in Metronome
	}
	if step.Get("pick").Exists() && w.Code < 300 {
		picked := map[string]any{}
		for _, name := range step.Get("pick").Array() {
			picked[name.Str] = fields[name.Str]
		}
		body = picked
	}
	return w.Code, contentType, r.mask(body, "")
}

// mask replaces the IDs and current times in the value of a field.
func (r *replay) mask(value any, field string) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = r.mask(v[name], name)
		}
	case []any:
		for n := range v {
			v[n] = r.mask(v[n], field)
		}
	case string:
		v = anyRunID.ReplaceAllString(anyUUID.ReplaceAllString(v, "@UUID@"), "@RUN@")
		return absoluteTime.ReplaceAllStringFunc(v, func(match string) string {
			at, err := core.ParseTimestamp(match)
			switch seconds := int64(at-r.began) / 1000; {
			case err != nil || seconds < -40*86400 || seconds > 9*365*86400:
				return match
			case r.isRelative && field == "schedule":
				return fmt.Sprintf("@NOW%+d@", seconds)
			}
			return anyDigit.ReplaceAllString(match, "0")
		})
	}
	return value
}

// compareValues describes Stadion's values that differ from the recorded ones. Stadion may add fields to an object.
func compareValues(path string, want, got any) (found []string) {
	wantFields, isObject := want.(map[string]any)
	wantItems, _ := want.([]any)
	gotFields, _ := got.(map[string]any)
	gotItems, _ := got.([]any)
	switch {
	case isObject && gotFields != nil:
		for name := range wantFields {
			value, exists := gotFields[name]
			if !exists {
				value = "(absent)"
			}
			found = append(found, compareValues(path+"/"+name, wantFields[name], value)...)
		}
		slices.Sort(found)
	case len(wantItems) != len(gotItems):
		found = append(found, fmt.Sprintf("%s: %d items", path, len(gotItems)))
	case len(wantItems) > 0:
		if path == "" || path == "/jobs" || strings.HasSuffix(path, "/parents") { // the real programs use hash order
			slices.SortFunc(wantItems, compareNames)
			slices.SortFunc(gotItems, compareNames)
		}
		for n := range wantItems {
			found = append(found, compareValues(fmt.Sprint(path, "/", n), wantItems[n], gotItems[n])...)
		}
	case !reflect.DeepEqual(want, got):
		found = append(found, fmt.Sprintf("%s: %v", path, got))
	}
	return found
}

func compareNames(a, b any) int {
	name := func(v any) string {
		if fields, ok := v.(map[string]any); ok {
			return fmt.Sprint(fields["name"], fields["id"], fields["jobNameLabel"])
		}
		return fmt.Sprint(v)
	}
	return cmp.Compare(name(a), name(b))
}
