package contexts

import "fmt"

// UsageError reports a flag, variable or configuration file that the user has to correct. Its texts are complete sentences.
type UsageError struct {
	Err  error
	Hint string // suggested next command; may be empty
}

// Error returns the message without the hint.
func (e *UsageError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *UsageError) Unwrap() error { return e.Err }

func usageErrorf(format string, args ...any) *UsageError {
	return &UsageError{Err: fmt.Errorf(format, args...)}
}

func (e *UsageError) withHint(hint string) *UsageError {
	e.Hint = hint
	return e
}
