package faults

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// protocol is a way to reach a site through a gateway. Its function returns an error unless the response is the right one.
type protocol struct {
	name  string
	visit func(gateway *machine, s site) error
}

// quietTime is longer than the gateway needs to detect a dead peer, like the idle time of a pooled database connection.
const quietTime = 14 * time.Second

// protocols returns the kinds of requests that every load sends.
func (c *cluster) protocols() []protocol {
	return []protocol{
		{"HTTP", func(gateway *machine, s site) error { return visitURL(gateway, s, "http") }},
		{"HTTPS", func(gateway *machine, s site) error { return visitURL(gateway, s, "https") }},
		{"TCP", visitServicePort},
		{"DNS", c.resolveName},
		{"VIP", func(gateway *machine, s site) error { return visitVIP(gateway, s, 0) }},
	}
}

// quietProtocol always visits shop, because a release may close the connections of cart.
var quietProtocol = protocol{"quiet", func(gateway *machine, _ site) error { return visitVIP(gateway, shop, quietTime) }}

// visitVIP makes front call the VIP of a site, which responds after a delay.
func visitVIP(gateway *machine, s site, delay time.Duration) error {
	url := fmt.Sprintf("http://%s/?delay=%s&call=%s", front.host(), delay, s.vip())
	body, err := get(&http.Client{Transport: gateway.sites.Transport, Timeout: delay + requestTimeout}, url)
	if err != nil {
		return err
	}
	return expectResponse(body, s.name)
}

func visitURL(gateway *machine, s site, scheme string) error {
	body, err := get(gateway.sites, scheme+"://"+s.host()+"/")
	if err != nil {
		return err
	}
	return expectResponse(body, s.name)
}

// visitServicePort opens a new connection each time, because the gateway selects a task only for a new connection.
func visitServicePort(gateway *machine, s site) error {
	deadline := time.Now().Add(requestTimeout)
	conn, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", net.JoinHostPort(gateway.name, strconv.Itoa(s.servicePort)))
	if err != nil {
		return err
	}
	defer conn.Close()

	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	greeting, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	return expectResponse(string(greeting), s.name)
}

func (c *cluster) resolveName(gateway *machine, s site) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(gateway.name, "53"))
	}}

	addresses, err := resolver.LookupIP(ctx, "ip4", s.dnsName)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(c.agentMachines, func(m *machine) bool { return m.Host == addresses[0].String() }) {
		return nil
	}
	return fmt.Errorf("%s is not the address of an agent", addresses[0])
}

// get returns the body of a response with the status 200, or an error.
func get(client *http.Client, url string) (string, error) {
	res, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()

	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %q", res.StatusCode, body)
	}
	return string(body), err
}

func expectResponse(got, want string) error {
	if got != want {
		return fmt.Errorf("the response is %q, want %q", got, want)
	}
	return nil
}
