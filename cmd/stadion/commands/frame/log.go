package frame

import (
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// LogLevel is the log level of the whole process. POST /logging changes it.
var LogLevel = zap.NewAtomicLevel()

// logLevels maps the names that Marathon accepts for --logging_level to levels.
var logLevels = map[string]zapcore.Level{
	"all": zap.DebugLevel, "trace": zap.DebugLevel, "debug": zap.DebugLevel, "info": zap.InfoLevel,
	"warn": zap.WarnLevel, "error": zap.ErrorLevel, "fatal": zap.FatalLevel, "off": zap.FatalLevel,
}

// NewLogger returns the logger of the process, which writes one line per entry to standard error. The level is a key of
// logLevels.
func NewLogger(level string) (*zap.Logger, error) {
	LogLevel.SetLevel(logLevels[level])

	cfg := zap.NewProductionConfig()
	cfg.Encoding = "console"
	cfg.Level = LogLevel
	cfg.DisableStacktrace = true
	cfg.DisableCaller = true
	cfg.Sampling = nil
	cfg.EncoderConfig.EncodeTime = zapcore.ISO8601TimeEncoder
	cfg.OutputPaths = []string{"stderr"}
	return cfg.Build()
}
