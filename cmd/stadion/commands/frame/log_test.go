package frame

import (
	"testing"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
)

func TestMarathonLoggingLevels(t *testing.T) {
	defer LogLevel.SetLevel(LogLevel.Level())
	for level, logsErrors := range map[string]bool{"OFF": false, "trace": true, "all": true, "Warn": true} {
		f, err := flags.Server.Parse([]string{"--logging_level", level}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if log, err := NewLogger(f.LoggingLevel); err != nil || log.Core().Enabled(zap.ErrorLevel) != logsErrors {
			t.Errorf("--logging_level %s: errors should be logged: %v; error: %v", level, logsErrors, err)
		}
	}
}
