package server

import (
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"stadion/marathonapi/status/charts"
)

// loadArchive reads the file that connects the charts to Prometheus. Its value is nil if no file is configured.
func (o *Options) loadArchive() (*reloadable[*charts.Archive], error) {
	// Every open page repeats its queries while Prometheus is down.
	warnings := &rate.Sometimes{Interval: time.Minute}
	logFailure := func(err error) {
		warnings.Do(func() { o.Log.Warn("cannot read the data of charts from Prometheus", zap.Error(err)) })
	}

	file := o.Metrics.PrometheusFile
	archive, err := newReloadable("connection to Prometheus", func() (*charts.Archive, error) {
		if file == "" {
			return nil, nil
		}
		return charts.NewArchive(charts.ArchiveConfig{File: file, MetricsPrefix: o.Metrics.Prefix, OnFailure: logFailure})
	}, optionalFile(file)...)
	if err != nil {
		return nil, Errorf(ExitFlag, "--prometheus_file: %w", err)
	}
	return archive, nil
}
