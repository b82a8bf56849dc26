package main

import (
	"bytes"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestProxyIsDecidedForEveryClient finds the clients that would use the proxy of the environment by default. Tests on loopback
// cannot find them, because no proxy applies to loopback. Package envproxy has the rule.
func TestProxyIsDecidedForEveryClient(t *testing.T) {
	readers := []string{"http.DefaultClient", "http.DefaultTransport", "http.ProxyFromEnvironment", "http.Get(", "http.Head(", "http.Post(",
		"clientv3.New(", "client.New(", "BuildConfigFromFlags", "api.DefaultConfig("}
	optsOut := regexp.MustCompile(`envproxy\.Never|grpc\.WithNoProxy|IsInCluster: +true`)
	outside := []string{"cmd/stadion/cli/connection.go", "marathonapi/metrics/prometheus/prometheus.go",
		"leader/secrets/vault.go", "leader/store/etcdtest/etcd.go",
		"marathonapi/metrics/report.go", "marathonapi/sso/provider.go", "offers/fetch/fetch.go", "offers/minimesos/agent/docker.go",
		"cmd/stadion/commands/dev/relay/set.go", "marathonapi/controllers/notify/send.go",
		"cmd/stadion/backups/s3/transport.go", "core/badreplies/network.go"}

	root := os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, _ error) error {
		if slices.Contains([]string{".ci", "bin", "compat-tests"}, name) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}

		source, err := fs.ReadFile(root, name)
		source = bytes.ReplaceAll(source, []byte("v3client.New("), nil) // It calls an embedded etcd without a connection.
		usesProxy := mentionsAny(source, readers) && !optsOut.Match(source)
		if usesProxy != slices.Contains(outside, name) {
			t.Errorf("%s uses the proxy of the environment: %t, want %t", name, usesProxy, !usesProxy)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// mentionsAny reports whether one of the parts occurs outside the comment lines of source. A regular expression would need
// seconds for all files.
func mentionsAny(source []byte, parts []string) bool {
	for line := range bytes.Lines(source) {
		if bytes.HasPrefix(bytes.TrimSpace(line), []byte("//")) {
			continue
		}

		for _, part := range parts {
			if bytes.Contains(line, []byte(part)) {
				return true
			}
		}
	}
	return false
}
