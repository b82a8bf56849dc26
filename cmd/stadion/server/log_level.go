package server

import (
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/core"
)

// logLevel implements marathonapi.Logging for the single logger of the process.
type logLevel struct {
	level zap.AtomicLevel

	mu       sync.Mutex
	restore  *time.Timer   // fires when a temporary level expires
	previous zapcore.Level // the level to restore when the timer fires
}

// Levels returns the level of the root logger, which is the only one.
func (l *logLevel) Levels() map[string]string { return map[string]string{"ROOT": l.level.String()} }

// SetLevel changes the log level. If restoreAfter is positive, the previous level is restored after that time.
// Marathon's "trace" level is treated as "debug".
func (l *logLevel) SetLevel(_, level string, restoreAfter time.Duration) error {
	parsed, err := zapcore.ParseLevel(level)
	if level == "trace" {
		parsed, err = zapcore.DebugLevel, nil
	}
	if err != nil {
		return &core.Error{Kind: core.Invalid, Message: "unknown level " + level}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.restore == nil || !l.restore.Stop() {
		// Save the level only if no temporary change is active, so that overlapping changes restore the original level.
		l.previous = l.level.Level()
	}

	l.restore = nil
	l.level.SetLevel(parsed)
	if previous := l.previous; restoreAfter > 0 {
		l.restore = time.AfterFunc(restoreAfter, func() { l.level.SetLevel(previous) })
	}
	return nil
}
