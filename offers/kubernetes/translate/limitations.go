package translate

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"stadion/core/redact"
	"stadion/offers"
)

// UnsupportedError lists the features of a definition that Kubernetes cannot provide.
type UnsupportedError offers.Limitations

func (u UnsupportedError) Error() string { return strings.Join(offers.Limitations(u).Strings(), "; ") }

// rejectionError says why a value cannot be translated. It keeps the remedy apart, because reports show it separately.
type rejectionError struct{ reason, remedy string }

func rejectionf(format string, args ...any) rejectionError {
	return rejectionError{reason: redactf(format, args...)}
}

// toRejection returns the rejection in err. Any other error becomes a rejection without a remedy.
func toRejection(err error) rejectionError {
	if rejection, ok := errors.AsType[rejectionError](err); ok {
		return rejection
	}
	return rejectionError{reason: err.Error()}
}

// withSubject puts the rejected part of a field, such as a Docker parameter, before the reason of an error.
func withSubject(subject string, err error) error {
	e := toRejection(err)
	e.reason = subject + ": " + e.reason
	return e
}

func (e rejectionError) Error() string { return e.at("").String() }

func (e rejectionError) withRemedy(remedy string) rejectionError {
	e.remedy = remedy
	return e
}

// at returns the rejection as a limitation of the field with the given complete path.
func (e rejectionError) at(field string) offers.Limitation {
	return offers.Limitation{Field: field, Reason: e.reason, Remedy: e.remedy}
}

// reject records an unsupported feature.
func (t *translation) reject(field string, err error) {
	t.problems = append(t.problems, toRejection(err).at(t.fieldPrefix+field))
}

// warn records a setting that behaves differently than on Mesos.
func (t *translation) warn(field, format string, args ...any) {
	t.warnAs(0, field, redactf(format, args...))
}

func (t *translation) warnAs(kind offers.LimitationKind, field, reason string) {
	t.warnings = append(t.warnings, offers.Limitation{Kind: kind, Field: t.fieldPrefix + field, Reason: reason})
}

// ignore records a setting that has no effect on the pod.
func (t *translation) ignore(field, consequence string) { t.ignoreAs(0, field, consequence) }

func (t *translation) ignoreAs(kind offers.LimitationKind, field, consequence string) {
	t.ignored = append(t.ignored, t.fieldPrefix+field)
	t.warnAs(kind, field, redactf("ignored; %s", consequence))
}

// redactf formats a message. The string arguments often quote the definition, and the messages appear in logs and
// reports, so credentials are removed from these arguments.
func redactf(format string, args ...any) string {
	redacted := make([]any, len(args))
	for n, arg := range args {
		if text, isString := arg.(string); isString {
			arg = redact.String(text)
		}
		redacted[n] = arg
	}
	return fmt.Sprintf(format, redacted...)
}

// sortedSet sorts limitations by their messages and removes the duplicates.
func sortedSet(list offers.Limitations) offers.Limitations {
	slices.SortFunc(list, func(a, b offers.Limitation) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(list)
}
