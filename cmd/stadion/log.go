package main

import (
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// logLevel is the log level of the whole process. POST /logging changes it.
var logLevel = zap.NewAtomicLevel()

// logLevels maps the names that Marathon accepts for --logging_level to levels.
var logLevels = map[string]zapcore.Level{
	"all": zap.DebugLevel, "trace": zap.DebugLevel, "debug": zap.DebugLevel, "info": zap.InfoLevel,
	"warn": zap.WarnLevel, "error": zap.ErrorLevel, "fatal": zap.FatalLevel, "off": zap.FatalLevel,
}

// newLogger returns the logger of the process, which writes one line per entry to standard error. The level is a key of
// logLevels.
func newLogger(level string) (*zap.Logger, error) {
	logLevel.SetLevel(logLevels[level])

	cfg := zap.NewProductionConfig()
	cfg.Encoding = "console"
	cfg.Level = logLevel
	cfg.DisableStacktrace = true
	cfg.DisableCaller = true
	cfg.Sampling = nil
	cfg.EncoderConfig.EncodeTime = zapcore.ISO8601TimeEncoder
	cfg.OutputPaths = []string{"stderr"}
	return cfg.Build()
}
