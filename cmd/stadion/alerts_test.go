package main

import (
	"strings"
	"testing"
)

func TestInvalidAlertFlagsAreRejected(t *testing.T) {
	for args, want := range map[string]string{
		"--alertmanager_url am:9093":                  "--alertmanager_url",
		"--alertmanager_url http://user:s3cr3t@am":    "alertmanagerCredentials",
		"--alerts_link_url stadion.example.com":       "--alerts_link_url",
		"--alerts_ops #ops":                           "requires --alerts_file",
		"--alerts_file f --alerts_ops none":           "--alerts_ops",
		"--alerts_file f --alerts_ops #a,#b":          "--alerts_ops",
		"--alerts_file f --alerts_ops https://s3cr3t": "--alerts_ops",
	} {
		_, err := alertOptions(parseServerFlags(t, strings.Fields(args)))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("alertOptions(%s) = %v, want an error with %q and without the secret", args, err, want)
		}
	}
}
