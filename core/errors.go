package core

import (
	"fmt"
	"slices"
	"strings"
)

// ErrorKind is what a client can do about an error. Exactly one function of marathonapi turns kinds into HTTP
// status codes (http-api.md 1.14, 1.15).
type ErrorKind int

// The kinds of errors.
const (
	Internal       ErrorKind = iota // our own fault
	BadRequest                      // malformed request: 400
	Invalid                         // understood but not acceptable: 422, with Details where a path is known
	NotFound                        // 404
	Conflict                        // the id is taken: 409 without deployments
	Locked                          // a deployment holds the spec: 409 with Deployments
	LimitReached                    // too many running deployments: 403
	Unavailable                     // try again later: 503
	Unauthorized                    // 401
	Forbidden                       // 403
	TooLarge                        // 413
	NotImplemented                  // 501: not there yet
	NoStorage                       // the state budget is exhausted: 507
)

// Detail is one entry of a 422: all texts that belong to one path of the request body.
type Detail struct {
	Path   string   `json:"path"`
	Errors []string `json:"errors"`
}

// MaxViolations bounds an answer: whoever sends a body with more mistakes than this learns of the first ones.
const MaxViolations = 500

// Violations collects what is wrong with a request, one entry per path in order of appearance.
type Violations []Detail

// Add notes texts at the path of a field, such as "/container/docker/image".
func (v *Violations) Add(path string, text ...string) {
	for i := range *v {
		if (*v)[i].Path == path {
			(*v)[i].Errors = append((*v)[i].Errors, text...)
			return
		}
	}
	if len(*v) < MaxViolations {
		*v = append(*v, Detail{Path: path, Errors: text})
	}
}

// Merge adds all violations of another list.
func (v *Violations) Merge(other Violations) {
	for _, d := range other {
		v.Add(d.Path, slices.Clone(d.Errors)...)
	}
}

// Has reports a violation of the value at a path, or of an element of it.
func (v Violations) Has(path string) bool {
	return slices.ContainsFunc(v, func(d Detail) bool { return d.Path == path || strings.HasPrefix(d.Path, path+"(") })
}

// Err is nil without violations, and else an Invalid *Error that holds them.
func (v Violations) Err(message string) error {
	if len(v) == 0 {
		return nil
	}
	return &Error{Kind: Invalid, Message: message, Details: v}
}

// NotValidMessage is Marathon's message above the rules that a request violates (http-api.md 1.14).
const NotValidMessage = "Object is not valid"

// NotValid is the error of a request that violates one rule, at the path of a field.
func NotValid(path, text string) error {
	return Violations{{Path: path, Errors: []string{text}}}.Err(NotValidMessage)
}

// Errorf makes an *Error of a kind.
func Errorf(kind ErrorKind, format string, args ...any) error {
	return &Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// Error is an error with a kind that a client can act upon.
type Error struct {
	Kind        ErrorKind
	Message     string
	Details     []Detail // violations by path; nil unless Kind is Invalid
	Hints       []Detail // causes of the violations that Marathon's routes leave out of their response
	DetailText  string   // what the JSON parser said; only with BadRequest, where the body's "details" is a string
	Deployments []string // ids of the deployments that hold the lock; nil unless Kind is Locked
	Direct      bool     // raised by the endpoint itself: the body then carries an empty "details" (http-api.md 1.14)
}

func (e *Error) Error() string {
	if len(e.Details) == 0 {
		return e.Message
	}
	var b strings.Builder
	b.WriteString(e.Message)
	for i, d := range slices.Concat(e.Hints, e.Details) {
		b.WriteString(map[bool]string{true: ": ", false: "; "}[i == 0])
		b.WriteString(d.Path + " " + strings.Join(d.Errors, ", "))
	}
	return b.String()
}

// LockedMessage is Marathon's literal text of a lock conflict (http-api.md 1.15).
const LockedMessage = "App is locked by one or more deployments. Override with the option '?force=true'. " +
	"View details at '/v2/deployments/<DEPLOYMENT_ID>'."
