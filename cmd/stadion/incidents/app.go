package incidents

import (
	"cmp"
	"hash/crc32"
	"net/http"
	"time"
)

// The paths of the app. Any other path is a normal page.
const (
	HealthPath  = "/health" // always succeeds, whatever the Behavior is
	missingPath = "/wp-login.php"
	pollPath    = "/poll"
	reportPath  = "/report"
)

const (
	// ReleaseVariable is the environment variable that distinguishes the versions of the app.
	ReleaseVariable = "RELEASE"
	// CrashLine is the last line in the log of an instance that crashes.
	CrashLine = "panic: assignment to entry in nil map"

	usualLatency  = 30 * time.Millisecond
	usualPatience = 30 * time.Second
)

// Request is the request of a visitor.
type Request struct {
	Path        string
	Patience    time.Duration // the time after which the visitor leaves
	IsMalformed bool          // the body has an invalid encoding, so no app receives the complete request
	TLS         TLS
}

// Behavior describes how an instance deviates from a healthy one.
type Behavior struct {
	FailPercent float64
	Status      int           // of the failed requests; the default is 500
	RetryAfter  time.Duration // the header of that name in the failed requests
	FailsOnce   bool          // exactly one request fails
	Latency     time.Duration
	// For limits the failures and the latency to the beginning of each period of the length Every. Without Every, they happen once.
	For, Every time.Duration

	// CrashAfter is the time after which an instance exits, give or take a fifth. It counts from the start of the row or of the task.
	CrashAfter    time.Duration
	IsOutOfMemory bool // the crash is a kill for exceeding the memory limit
}

// Script tells the instances of an app how to behave. It can be encoded as JSON.
type Script struct {
	Usual, Fault Behavior
	Since        time.Time // the start of the fault; zero if it has not begun
	// Only selects the tasks that have the fault. Its empty fields match every task.
	Only Task
}

// Task is a running instance of the app.
type Task struct {
	ID, Host  string
	Release   string // the value of ReleaseVariable
	StartedAt time.Time
}

// Response is the response of an instance.
type Response struct {
	Status              int
	Latency, RetryAfter time.Duration
}

func (s *Script) affects(t Task) bool {
	matches := func(wanted, actual string) bool { return wanted == "" || wanted == actual }
	hasBegun := !s.Since.IsZero() && !time.Now().Before(s.Since)
	return hasBegun && matches(s.Only.ID, t.ID) && matches(s.Only.Host, t.Host) && matches(s.Only.Release, t.Release)
}

// behaviorOf returns the current behavior of a task.
func (s *Script) behaviorOf(t Task) Behavior {
	if !s.affects(t) || s.Fault == (Behavior{}) {
		return s.Usual
	}

	elapsed := time.Since(s.Since)
	if s.Fault.Every > 0 {
		elapsed %= s.Fault.Every
	}
	if s.Fault.For > 0 && elapsed >= s.Fault.For {
		return s.Usual
	}
	return s.Fault
}

// Respond returns the response of a task to a request. The argument chance is a random number from 0 to 1. The argument hasFailed
// says whether the task has failed a request before.
func (s *Script) Respond(t Task, path string, chance float64, hasFailed bool) Response {
	switch path {
	case HealthPath:
		return Response{Status: http.StatusOK}
	case missingPath:
		return Response{Status: http.StatusNotFound, Latency: 2 * time.Millisecond}
	case pollPath:
		return Response{Status: http.StatusOK, Latency: 25 * time.Second}
	case reportPath:
		return Response{Status: http.StatusOK, Latency: 2 * time.Second}
	}

	b := s.behaviorOf(t)
	response := Response{Status: http.StatusOK, Latency: cmp.Or(b.Latency, usualLatency)}
	isOnlyFailure := b.FailsOnce && !hasFailed
	if 100*chance < b.FailPercent || isOnlyFailure {
		response.Status = cmp.Or(b.Status, http.StatusInternalServerError)
		response.RetryAfter = b.RetryAfter
	}
	return response
}

// IsCrashDue reports whether a task must exit now.
func (s *Script) IsCrashDue(t Task) bool {
	if !s.affects(t) || s.Fault.CrashAfter == 0 {
		return false
	}

	// The instances must not all crash in the same moment.
	percent := 80 + time.Duration(crc32.ChecksumIEEE([]byte(t.ID))%41)
	return min(time.Since(t.StartedAt), time.Since(s.Since)) >= s.Fault.CrashAfter*percent/100
}
