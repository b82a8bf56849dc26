package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"

	"stadion/core/dial"
	"stadion/leader/election"
)

// localErrorAdvice is the remedy for an error that matches dial.IsLocalError.
const localErrorAdvice = "Check DNS on that machine, and its limits of open files and ports."

// observeEndpoints finds out why etcd members do not respond, because the client of etcd reports only a timeout. It connects to the
// given endpoints and to those of the silent members.
func (o *observations) observeEndpoints(ctx context.Context, configured []string) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout/2)
	defer cancel()

	endpoints := slices.Clone(configured)
	for _, m := range o.members {
		if m.Status == nil && m.ClientURL != "" {
			endpoints = append(endpoints, m.ClientURL)
		}
	}
	slices.Sort(endpoints)
	endpoints = slices.Compact(endpoints)

	problems, errs := make([]string, len(endpoints)), make([]error, len(endpoints))
	var checks sync.WaitGroup
	for n, endpoint := range endpoints {
		checks.Go(func() { problems[n], errs[n] = checkEndpoint(ctx, endpoint) })
	}
	checks.Wait()

	o.etcdCertificates = slices.DeleteFunc(problems, func(problem string) bool { return problem == "" })
	o.endpointErrs = map[string]error{}
	for n, err := range errs {
		if err != nil {
			o.endpointErrs[endpoints[n]] = err
		}
	}
}

// checkEndpoint returns an error if it cannot connect to an etcd member, and a problem if the member's certificate is not valid at
// this time. Like etcd, it does not fall back to earlier addresses.
func checkEndpoint(ctx context.Context, endpoint string) (certificateProblem string, _ error) {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	address, err := url.Parse(endpoint)
	if err != nil {
		return "", err
	}

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address.Host)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if address.Scheme != "https" {
		return "", nil
	}

	// No CA is needed, because the period of validity is verified first.
	err = tls.Client(conn, &tls.Config{RootCAs: x509.NewCertPool(), ServerName: address.Hostname()}).HandshakeContext(ctx)
	return handshakeProblem(err, "the etcd member at "+address.Host), nil
}

// isUnchecked reports whether a member is silent only because this machine could not try to reach it.
func (o observations) isUnchecked(m election.Member) bool {
	if m.Status != nil {
		return false
	}

	// The name of a lost machine or pod vanishes with it. That is the likelier cause as long as other members can be reached.
	err := o.endpointErrs[m.ClientURL]
	if lookup, isLookup := errors.AsType[*net.DNSError](err); isLookup && lookup.IsNotFound {
		return !slices.ContainsFunc(o.members, func(other election.Member) bool { return other.Status != nil })
	}
	return dial.IsLocalError(err)
}

// uncheckedMembersProblem returns sentences about the members that this machine could not try to reach, or "" if there are none.
func (o observations) uncheckedMembersProblem() string {
	var names []string
	var cause error
	for _, m := range o.members {
		if o.isUnchecked(m) {
			names = append(names, m.Name)
			cause = o.endpointErrs[m.ClientURL]
		}
	}
	if len(names) == 0 {
		return ""
	}

	return fmt.Sprintf("The machine %s cannot open connections to %s: %v. %s The cluster may still work on its open connections, so "+
		"restart nothing before the repair.", o.hostname, strings.Join(names, ", "), cause, localErrorAdvice)
}

// noMemberProblem describes the situation in which no member has returned the list of members.
func (o observations) noMemberProblem() string {
	cause := o.membersErr
	if len(o.endpointErrs) > 0 {
		cause = o.endpointErrs[slices.Min(slices.Collect(maps.Keys(o.endpointErrs)))]
	}

	advice := "Start etcd, and check the network and --etcd_endpoints."
	if dial.IsLocalError(cause) {
		advice = localErrorAdvice
	}
	return fmt.Sprintf("The server on %s reaches no etcd member: %v. %s", o.hostname, cause, advice)
}
