package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/cafile"
	"stadion/marathonapi/client"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/types"
)

// fleet plays the gateways of all agents. Each has its own TLS connection and receives every update, but builds no routes.
type fleet struct {
	servers     []string
	certificate string
	hosts       []string
	stop        context.CancelFunc // disconnects all agents

	following     atomic.Int64 // agents that have confirmed a full update on their current connection
	confirmations atomic.Int64 // reports that the leader has requested
}

// startFleet connects a gateway for each agent of the cluster.
func startFleet(c *cluster, servers []string, certificate string) (*fleet, error) {
	hosts, err := c.agentHosts()
	if err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	f := &fleet{servers: servers, certificate: certificate, hosts: hosts, stop: stop}
	for _, host := range hosts {
		api, err := client.New(servers, client.Options{CAFile: certificate, IsInCluster: true})
		if err != nil {
			stop()
			return nil, err
		}

		known := &agentfeed.Digests{}
		play := func(conn *agentfeed.Conn) error { return f.play(ctx, conn, host, known) }
		go agentfeed.Follow(ctx, api, agentfeed.Subscription{ID: host, Known: known}, play, func(error) {})
	}
	return f, nil
}

// timeHandshakes returns the time that all agents need for only a TLS handshake with a server.
func (f *fleet) timeHandshakes(serverURL string) (time.Duration, error) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if err := cafile.Append(config.RootCAs, f.certificate); err != nil {
		return 0, err
	}

	conns := make([]*tls.Conn, len(f.hosts))
	began := time.Now()
	err := inParallel(len(conns), func(n int) (err error) {
		conns[n], err = tls.Dial("tcp", strings.TrimPrefix(serverURL, "https://"), config)
		return err
	})
	took := time.Since(began)

	for _, conn := range conns {
		if conn != nil {
			_ = conn.Close() // The measurement has finished.
		}
	}
	return took, err
}

func (w *cluster) agentHosts() (hosts []string, _ error) {
	for {
		var page types.AgentList
		if err := w.get(fmt.Sprint("/v2/agents?offset=", len(hosts)), &page); err != nil {
			return nil, err
		}

		for _, agent := range page.Agents {
			hosts = append(hosts, agent.Host)
		}
		if len(hosts) >= page.Matches {
			return hosts, nil
		}
	}
}

// play reports as an agent until the connection fails.
func (f *fleet) play(ctx context.Context, conn *agentfeed.Conn, host string, known *agentfeed.Digests) error {
	report := agentfeed.Report{Names: core.AgentNames{Hosts: []string{host}, Resolver: "247.0.0.0", Domain: "mesos"}}
	var reportedAt time.Time
	for {
		update, err := conn.Receive(ctx)
		if err != nil {
			return err
		}

		known.Record(update)
		if update.IsAwaited {
			f.confirmations.Add(1)
		} else {
			report.Applied = update.Position
		}

		// The heartbeats serve as the clock, so the interval is shortened to make up for their spacing.
		if update.IsAwaited || time.Since(reportedAt) > agentfeed.ReportInterval-time.Second {
			reportedAt = time.Now()
			if err := conn.Send(ctx, report); err != nil {
				return err
			}
		}

		if update.IsFull {
			f.following.Add(1)
			defer f.following.Add(-1)
		}
	}
}

// writeCertificate returns the path of a temporary file with a self-signed certificate for 127.0.0.1 and its key.
func writeCertificate() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	template := &x509.Certificate{NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0), IPAddresses: []net.IP{{127, 0, 0, 1}}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return "", err
	}
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", err
	}

	file, err := os.CreateTemp("", "stadion-bench-*.pem")
	if err != nil {
		return "", err
	}
	return file.Name(), errors.Join(pem.Encode(file, &pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.Encode(file, &pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey}), file.Close())
}
