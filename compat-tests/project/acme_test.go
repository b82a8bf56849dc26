package project

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	// certificateLifetime is so short that Certbot renews at every run. Its last quarter covers the delays of an alert.
	certificateLifetime = 10 * time.Minute
	dnsSecret           = "dGhlIGtleSBvZiB0aGUgdGVzdCdzIHpvbmU="
)

// startPebble starts the test CA Pebble, and the name server in which it checks the challenges. It takes dnsSecret, the machine's
// address and the lifetime of certificates in seconds.
const startPebble = `mkdir -p /run/units /run/knot /var/lib/knot; cd /var/lib/knot
printf '@ 1 SOA ns ops 1 60 60 60 1\n@ 1 NS ns\nns 1 A 127.0.0.1\n' >example.com.zone
cat >knot.conf <<EOF
server:
  listen: 0.0.0.0@53
key:
  - id: certbot
    algorithm: hmac-sha512
    secret: %s
acl:
  - id: challenges
    key: certbot
    action: update
    update-type: TXT
zone:
  - domain: example.com
    acl: challenges
EOF
knotd -c knot.conf >/run/units/knot.log 2>&1 &

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout api.key -out api.crt \
	-addext subjectAltName=IP:%s
echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "certificate": "api.crt", "privateKey": "api.key",
	"certificateValidityPeriod": %.0f}}' >pebble.json
export PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0
pebble -config pebble.json -dnsserver 127.0.0.1:53 >/run/units/pebble.log 2>&1 &`

// usePebble makes Certbot use the CA on a host instead of Let's Encrypt, and shortens its pauses.
const usePebble = `cat >>/etc/letsencrypt/cli.ini <<EOF

server = https://%s:14000/dir
no-random-sleep-on-renew = true
dns-rfc2136-propagation-seconds = 1
EOF`

// runCertbotTimer runs the command of the package's timer.
const runCertbotTimer = `$(sed -n 's/^ExecStart=//p' /lib/systemd/system/certbot.service)`

// startCA returns a machine with Pebble, and Pebble's root certificate in PEM format.
func startCA(t *testing.T) (ca *harness.Machine, root string) {
	const readRoot = "curl -fsSk https://127.0.0.1:15000/roots/0"

	ca = harness.StartMachine(t)
	ca.Run(fmt.Sprintf(startPebble, dnsSecret, ca.Host, certificateLifetime.Seconds()))
	ca.Await(readRoot)
	return ca, ca.Run(readRoot)
}

// visitor requests one host from one gateway over HTTPS.
type visitor struct {
	gateway, host, password string
	client                  *http.Client
}

func newVisitor(gateway, host, password, root string, reusesConnection bool) visitor {
	config := &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(root))

	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: !reusesConnection, ForceAttemptHTTP2: reusesConnection}
	return visitor{gateway: gateway, host: host, password: password, client: &http.Client{Timeout: requestTimeout, Transport: transport}}
}

// visit returns the status of the front page, and the expiry of the connection's certificate.
func (v visitor) visit() (status int, expiresAt time.Time, err error) {
	request, err := http.NewRequest(http.MethodGet, "https://"+v.gateway, nil)
	if err != nil {
		return 0, time.Time{}, err
	}
	request.Host = v.host
	request.SetBasicAuth("team", v.password)

	response, err := v.client.Do(request)
	if err != nil {
		return 0, time.Time{}, err
	}
	defer response.Body.Close()
	return response.StatusCode, response.TLS.PeerCertificates[0].NotAfter, nil
}

// visitDuring sends requests while action runs. It returns the number of responses by status, and fails the test if one is missing.
func visitDuring(t *testing.T, visitors []visitor, action func()) map[int]int {
	var mu sync.Mutex
	statuses := map[int]int{}

	var running sync.WaitGroup
	defer running.Wait()
	done := make(chan struct{})
	defer close(done)

	for _, v := range visitors {
		running.Go(func() {
			for ticks := time.Tick(visitInterval); ; {
				select {
				case <-done:
					return
				case <-ticks:
				}

				status, _, err := v.visit()
				if err != nil {
					t.Errorf("request for %s: %v", v.host, err)
					return
				}

				mu.Lock()
				statuses[status]++
				mu.Unlock()
			}
		})
	}

	action()
	return statuses
}
