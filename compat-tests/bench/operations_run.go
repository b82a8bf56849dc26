package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	rowWaitTimeout = 30 * time.Second
	// minRequestRounds keeps a cold cache out of the median of a request.
	minRequestRounds = 5
	// costlyRound is the server's CPU time above which a round may include a garbage collection that changes a result.
	costlyRound = 50 * time.Millisecond
	// changeDelay gives the server time to finish the change that precedes a read.
	changeDelay = 5 * time.Millisecond
	// writeInterval is the pause between the writes of another client. A row that finishes sooner cannot delay a write by more.
	writeInterval = 100 * time.Millisecond
)

// variant is a row as one user runs it in one compatibility version.
type variant struct {
	*row
	entrance string
	version  core.CompatVersion
}

func (v variant) String() string {
	name := v.operation
	if v.count > 1 {
		name = fmt.Sprintf("%d × %s", v.count, name)
	}
	if v.label != "" {
		name += ", " + v.label
	}
	if v.version != core.CompatNewest {
		return fmt.Sprintf("%s (%s, %s)", name, v.entrance, v.version)
	}
	return fmt.Sprintf("%s (%s)", name, v.entrance)
}

// sample holds the cost of running a row once.
type sample struct {
	server, client time.Duration // CPU time
	elapsed        time.Duration
	requests       int64         // of a command
	slowestWrite   time.Duration // of another client
}

func (s sample) cpu() float64 { return (s.server + s.client).Seconds() }

// timesheet holds the samples of one estate.
type timesheet struct {
	order    []variant
	samples  map[variant][]sample
	failures int
}

func newTimesheet() *timesheet { return &timesheet{samples: map[variant][]sample{}} }

func (t *timesheet) add(v variant, s sample, err error) {
	if err != nil {
		fmt.Printf("%-7s %s: %v\n", verdictError, v, err)
		t.failures++
		return
	}
	if !v.isTimed() {
		return
	}

	if t.samples[v] == nil {
		t.order = append(t.order, v)
	}
	t.samples[v] = append(t.samples[v], s)
}

// typical returns the sample with the median CPU time, or a zero sample if the row has not run.
func (t *timesheet) typical(v variant) sample {
	sorted := slices.SortedFunc(slices.Values(t.samples[v]), func(a, b sample) int { return cmp.Compare(a.cpu(), b.cpu()) })
	if len(sorted) == 0 {
		return sample{}
	}
	return sorted[(len(sorted)-1)/2]
}

// runSection runs a section in all of its variants.
func (o *office) runSection(s *section, rounds int, sheet *timesheet) {
	entrances, versions := []entrance{o.admin}, []core.CompatVersion{core.CompatNewest}
	if !s.has(optionAdmin) {
		entrances = append(entrances, o.limited)
	}
	if s.has(optionEntrances) {
		entrances = append(entrances, o.others...)
	}
	if s.has(optionVersions) {
		versions = core.CompatVersions()
	}
	if s.has(optionOnce) {
		rounds = 1
	}

	for _, e := range entrances {
		failures := sheet.failures
		for _, version := range versions {
			for _, r := range s.sequence(rounds) {
				v := variant{r, e.name, version}

				var collectErr error
				if s.needsCollection(r, sheet.samples[v]) {
					collectErr = o.collectGarbage()
				}

				result, err := o.measure(v, e, s.has(optionReads))
				sheet.add(v, result, errors.Join(collectErr, err))
			}

			// The other versions would probably repeat the failure.
			if sheet.failures > failures {
				break
			}
		}
	}
}

// needsCollection reports whether the server must collect its garbage before the next round of a row. The garbage of earlier rows can
// start a collection that costs more than the row itself. Collecting before every round would add too much time.
func (s *section) needsCollection(r *row, earlier []sample) bool {
	// A costly round may have included a collection, or may trigger one. Collecting now keeps that cost out of the later rounds.
	if len(earlier) > 0 {
		return earlier[len(earlier)-1].server > costlyRound
	}

	// A single round has no median. Polled lists are compared with each other, so even a small part of a collection would show.
	return r.isTimed() && s.has(optionOnce) || r.label == labelPolledList
}

// sequence returns the rows in the order in which they run.
func (s *section) sequence(rounds int) (rows []*row) {
	if !s.has(optionReads) {
		return slices.Repeat(s.rows, rounds)
	}

	// Consecutive reads can share the caches, as the polls of a client do.
	for _, r := range s.rows {
		count := rounds
		if !r.isCommand() {
			count = max(rounds, minRequestRounds)
		}
		rows = append(rows, slices.Repeat([]*row{r}, count)...)
	}
	return rows
}

// measure runs a row and returns its cost.
func (o *office) measure(v variant, e entrance, isRead bool) (s sample, err error) {
	if v.kind == kindSkip {
		return s, nil
	}
	if isRead {
		if err := o.change("/other"); err != nil {
			return s, err
		}
		time.Sleep(changeDelay)
	}

	stopWriting := o.startWriting()
	began, server, requests := time.Now(), o.server.cpu(), o.requests.Load()
	for range v.count {
		err = o.execute(v, e, &s)
		for v.kind == kindWait && err != nil && time.Since(began) < rowWaitTimeout {
			time.Sleep(2 * pollInterval)
			err = o.execute(v, e, &s)
		}
		if err != nil {
			break
		}
	}
	s.elapsed, s.server, s.requests = time.Since(began), o.server.cpu()-server, o.requests.Load()-requests

	var writeErr error
	s.slowestWrite, writeErr = stopWriting()
	return s, errors.Join(err, writeErr)
}

// startWriting changes an app periodically, as another team would. The result stops that and returns the longest latency.
func (o *office) startWriting() (stop func() (time.Duration, error)) {
	var slowest time.Duration
	stopped, done := make(chan struct{}), make(chan error)
	go func() {
		var err error
		for {
			select {
			case <-stopped:
				done <- err
				return
			case <-time.After(writeInterval):
			}

			began := time.Now()
			err = cmp.Or(err, o.change("/writes"))
			slowest = max(slowest, time.Since(began))
		}
	}()

	return func() (time.Duration, error) {
		close(stopped)
		err := <-done
		return slowest, err
	}
}

// execute runs a row's operation once, checks the result, and adds the CPU time of a command to s.
func (o *office) execute(v variant, e entrance, s *sample) error {
	o.executions++
	o.variables["n"] = strconv.Itoa(o.executions)
	o.variables["now"] = core.NewTimestamp(time.Now()).String()

	body := []byte(o.expand(v.body))
	if name, isFile := strings.CutPrefix(v.body, "@"); isFile {
		var err error
		if body, err = os.ReadFile(filepath.Join(o.home, name)); err != nil {
			return err
		}
	}

	var output []byte
	var err error
	if v.isCommand() {
		output, err = o.runCommand(v, e, body, s)
	} else {
		output, err = o.sendRequest(v, e, body)
	}
	if err != nil || v.pattern == "" {
		return err
	}
	return o.match(o.expand(v.pattern), output)
}

var (
	variablePattern = regexp.MustCompile(`\$[a-zA-Z]+`)
	wordPattern     = regexp.MustCompile(`"[^"]*"|\S+`)
)

func (o *office) expand(text string) string {
	return variablePattern.ReplaceAllStringFunc(text, func(name string) string { return o.variables[name[1:]] })
}

// match checks the output of a row, and sets the variables that the pattern names.
func (o *office) match(pattern string, output []byte) error {
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	groups := compiled.FindSubmatch(output)
	if groups == nil {
		return fmt.Errorf("the output does not match %s: %.500s", pattern, output)
	}

	for n, name := range compiled.SubexpNames() {
		if name != "" {
			o.variables[name] = string(groups[n])
		}
	}
	return nil
}

func (o *office) runCommand(v variant, e entrance, input []byte, s *sample) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()

	program, err := filepath.Abs(binary())
	if err != nil {
		return nil, err
	}

	var words []string
	for _, word := range wordPattern.FindAllString(o.expand(v.operation), -1) {
		words = append(words, strings.Trim(word, `"`))
	}
	command := exec.CommandContext(ctx, program, words[1:]...)
	command.Dir, command.Stdin = o.home, bytes.NewReader(input)
	command.Env = []string{"HOME=" + o.home, "STADION_URL=" + o.relay.URL, "STADION_USER=" + e.user, "STADION_PASSWORD=" + password}

	output, err := command.CombinedOutput()
	state := command.ProcessState
	if state == nil {
		return nil, err
	}

	s.client += state.UserTime() + state.SystemTime()
	if err != nil && !slices.Contains(v.codes, state.ExitCode()) {
		return nil, fmt.Errorf("%w: %s", err, output[max(len(output)-500, 0):])
	}
	return output, nil
}

// sendRequest accepts gzip, as browsers and load balancers do. It decodes the response only if the row needs it.
func (o *office) sendRequest(v variant, e entrance, body []byte) ([]byte, error) {
	method, path, _ := strings.Cut(o.expand(v.operation), " ")
	request, err := http.NewRequest(method, e.url+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	contentTypes := map[string]string{".form": "application/x-www-form-urlencoded", ".gz": "application/gzip"}
	request.Header.Set("Content-Type", cmp.Or(contentTypes[filepath.Ext(v.body)], "application/json"))
	request.Header.Set("Accept-Encoding", "gzip")
	request.Header.Set(types.CompatVersionHeader, v.version.String())

	response, err := e.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	isExpected := response.StatusCode/100 == 2 || slices.Contains(v.codes, response.StatusCode)
	if isExpected && v.pattern == "" {
		_, err := io.Copy(io.Discard, response.Body)
		return nil, err
	}

	var reader io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" {
		if reader, err = gzip.NewReader(reader); err != nil {
			return nil, err
		}
	}
	output, err := io.ReadAll(reader)
	if !isExpected {
		return nil, fmt.Errorf("status %d: %.500s", response.StatusCode, output)
	}
	return output, err
}
