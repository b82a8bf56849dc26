package retire

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/polling"
	"stadion/marathonapi/client"
)

const (
	// serverTimeout limits the time in which Marathon's addresses may be unserved before Marathon is restored.
	serverTimeout = time.Minute
	probeTimeout  = 10 * time.Second
)

// probedPaths lists the requests that the Admin Router of DC/OS sends to 127.0.0.1:8080. They also suit other clusters, because
// the list of apps needs a leader and valid credentials, and stays small.
var probedPaths = []string{"/v2/apps?embed=apps.tasks&label=DCOS_SERVICE_NAME", "/v2/leader"}

// marathonURLs returns the URLs at which local and remote clients reach Marathon.
func (r *run) marathonURLs() []*url.URL {
	return append(r.urlsOf("http", r.Addresses.HTTP), r.urlsOf("https", r.Addresses.HTTPS)...)
}

func (r *run) urlsOf(scheme string, a installation.ListenAddress) (urls []*url.URL) {
	if a.Port == 0 {
		return nil
	}

	hosts := []string{a.Host}
	if a.Host == "" || net.ParseIP(a.Host).IsUnspecified() {
		hosts = []string{"127.0.0.1", r.Host}
	}
	for _, host := range hosts {
		urls = append(urls, &url.URL{Scheme: scheme, Host: net.JoinHostPort(host, strconv.Itoa(a.Port))})
	}
	return urls
}

// pinnedTLS returns a configuration that accepts only Marathon's certificate. It compares the certificate instead of verifying it,
// because the names that clients use and the CAs that they trust are unknown.
func (r *run) pinnedTLS() *tls.Config {
	compare := func(s tls.ConnectionState) error {
		pair, err := tls.X509KeyPair(r.certificate, r.certificate)
		if err != nil {
			return fmt.Errorf("load Marathon's certificate: %w", err)
		}
		if !bytes.Equal(s.PeerCertificates[0].Raw, pair.Certificate[0]) {
			return errors.New("the port presents another certificate than the one from Marathon's keystore")
		}
		return nil
	}
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: compare}
}

// checkCertificate returns an error unless Marathon presents the certificate that the server will get. They differ if the keystore
// has been replaced since Marathon's start.
func (r *run) checkCertificate(ctx context.Context) error {
	urls := r.urlsOf("https", r.Addresses.HTTPS)
	if len(urls) == 0 {
		return nil
	}

	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: probeTimeout}, Config: r.pinnedTLS()}
	connection, err := dialer.DialContext(ctx, "tcp", urls[0].Host)
	if err != nil {
		return fmt.Errorf("check Marathon's certificate at %s: %w; if the keystore has changed, restart Marathon", urls[0], err)
	}
	_ = connection.Close()
	return nil
}

// probe returns an error unless the API at a URL serves the probed paths.
func (r *run) probe(ctx context.Context, address string, o client.Options) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	if source, err := url.Parse(r.Source.URL); err == nil {
		o.User = source.User.Username()
		o.Password, _ = source.User.Password()
	}
	api, err := client.New([]string{address}, o)
	if err != nil {
		return err
	}

	for _, path := range probedPaths {
		r.sentProbes++
		response, err := api.Send(ctx, http.MethodGet, path, nil)
		switch {
		case err != nil:
			return err
		case response.Status == http.StatusUnauthorized:
			return fmt.Errorf("%s requires other credentials; put a valid user:password@ into MARATHON_TAKEOVER_FROM in %s",
				address, installation.SettingsFile)
		case response.Status != http.StatusOK:
			return fmt.Errorf("GET %s%s returned status %d", address, path, response.Status)
		}
	}
	return nil
}

// probeServer probes the server's own address.
func (r *run) probeServer(ctx context.Context) error {
	address := "https://" + net.JoinHostPort(r.Host, strconv.Itoa(r.HTTPSPort))
	return r.probe(ctx, address, client.Options{CAFile: r.Layout.Path(installation.TrustedCAsFile), IsInCluster: true})
}

// probeAll probes the server's own address and Marathon's addresses. The server exits unless it can open all its ports, so a
// response at its own address also proves that no other program responds at those that it was given.
func (r *run) probeAll(ctx context.Context) error {
	r.sentProbes = 0
	if err := r.probeServer(ctx); err != nil {
		return err
	}

	pinned := &http.Client{Transport: &http.Transport{TLSClientConfig: r.pinnedTLS(), DisableKeepAlives: true}}
	for _, u := range r.marathonURLs() {
		if err := r.probe(ctx, u.String(), client.Options{HTTP: pinned}); err != nil {
			return err
		}
	}
	return nil
}

// awaitServer waits until the server serves all addresses. It fails as soon as the server has exited.
func (r *run) awaitServer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()

	pacer := polling.NewPacer()
	for {
		err := r.probeAll(ctx)
		if err == nil {
			return nil
		}

		if reason := r.Layout.ExitReason(ctx, installation.ServerUnit); reason != "" {
			return fmt.Errorf("the server has exited: %s", reason)
		}
		if !pacer.Pause(ctx, r.sentProbes) {
			return fmt.Errorf("the server does not serve Marathon's clients: %w", err)
		}
	}
}

// awaitMarathon waits until the restored Marathon and the server serve their addresses.
func (r *run) awaitMarathon(ctx context.Context) error {
	pacer := polling.NewPacer()
	for {
		err := r.probeAll(ctx)
		if err == nil || !pacer.Pause(ctx, r.sentProbes) {
			return err
		}
	}
}
