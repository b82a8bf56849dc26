package taskfiles

import (
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/offers"
)

const maxCauseLength = 100 // characters quoted from the fetcher's error

// UnknownCause is the message about a failed download if the fetcher's log cannot be read.
const UnknownCause = "the agent could not download the task's files from the server; " +
	"every agent must reach the servers and trust their certificates"

// fetchErrorPattern matches the error of Mesos's fetcher or of the emulator about one of our URLs. It captures the server's
// URL and the cause.
var fetchErrorPattern = lazyregexp.New(`(?:Failed to fetch|fetching) '(https?://[^/']+)` + Path +
	`[^']*': (?:Error downloading resource[:,] |Get "[^"]*": )?(.*)`)

// knownCauses translates the errors of libcurl and Go. The first match applies.
var knownCauses = []struct {
	pattern *lazyregexp.Regexp
	text    string
}{
	{lazyregexp.New(`(?:code |response ")410`), "the URL was no longer valid, for example after a change of the leader"},
	{lazyregexp.New(`(?:code |response ")426`), "a secret is not sent over plain HTTP; give the servers --ssl_cert_file, " +
		"or accept the risk with --secrets_on_open_mesos"},
	{lazyregexp.New(`(?i)peer certificate|CA cert|x509`), "it does not trust the server's certificate; add the cluster's CA " +
		`to the trusted CAs of every agent, with "stadion setup --agent" or update-ca-certificates`},
}

// IsFetchFailure reports whether a status update says that the fetcher has failed. It does not say for which URL.
func IsFetchFailure(u offers.StatusUpdate) bool {
	return u.State == core.TaskFailed && strings.Contains(u.Message, "Failed to fetch all URIs")
}

// Diagnose returns the cause and the remedy of a failed download, given the end of the task's stderr. It returns "" unless
// the download of a file from a Server has failed.
func Diagnose(stderr string) string {
	match := fetchErrorPattern.FindStringSubmatch(stderr)
	if match == nil {
		return ""
	}

	failure := "the agent could not download the task's files from " + match[1] + ", because "
	for _, cause := range knownCauses {
		if cause.pattern.MatchString(match[2]) {
			return failure + cause.text
		}
	}
	return failure + "it cannot reach that server (" + format.Truncate(match[2], maxCauseLength) +
		"); unless the server was down, check the agent's DNS, firewall and proxy"
}
