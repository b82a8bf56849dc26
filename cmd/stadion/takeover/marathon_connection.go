package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/marathonapi/client"
)

// Source describes how to connect to a Marathon cluster.
type Source struct {
	URL       string // http(s)://[user:password@]host:port of any Marathon server or of a load balancer
	CAFile    string // PEM file with additional CAs
	TokenFile string // file with a DC/OS token, which is sent instead of a password
	ZooKeeper string // overrides the zk:// URL in Marathon's /v2/info, where credentials are masked
}

// marathonInfo is the part of /v2/info that describes Marathon's leader election and its connection to Mesos.
type marathonInfo struct {
	Version     string
	Elected     bool
	Leader      string
	FrameworkID string
	Config      struct {
		HA              *bool
		Master          string   // may contain masked credentials
		MesosURL        string   `json:"mesos_leader_ui_url"`
		Principal       string   `json:"mesos_authentication_principal"`
		FailoverTimeout *float64 `json:"failover_timeout"` // seconds
		// ReconciliationDelay is the time in milliseconds from the election to the first reconciliation.
		ReconciliationDelay int64 `json:"reconciliation_initial_delay"`
	} `json:"marathon_config"`
	ZooKeeper struct {
		URL string `json:"zk"`
	} `json:"zookeeper_config"`
	HTTP struct {
		HTTPPort  int `json:"http_port"`
		HTTPSPort int `json:"https_port"`
	} `json:"http_config"`
}

// forwardingScheme returns the scheme that Marathon's standbys use to reach the leader. The standbys use HTTPS only if
// Marathon runs with --disable_http. That flag can be inferred from the leader's address, which contains the HTTPS port
// in exactly that case.
func (i marathonInfo) forwardingScheme() string {
	_, port, _ := net.SplitHostPort(i.Leader)
	if port == strconv.Itoa(i.HTTP.HTTPSPort) && i.HTTP.HTTPSPort != i.HTTP.HTTPPort {
		return "https"
	}
	return "http"
}

// newClient returns a client for the given URL with the source's credentials and CAs.
func (s Source) newClient(address string) (*client.Client, error) {
	o := importer.ClientOptions(s.CAFile, s.TokenFile)
	if u, err := url.Parse(s.URL); err == nil && u.User != nil {
		o.User = u.User.Username()
		o.Password, _ = u.User.Password()
	}

	c, err := client.New([]string{address}, o)
	if err != nil {
		return nil, rejectf("invalid URL or CA file for Marathon: %w", err)
	}
	return c, nil
}

// Validate returns an error if the URLs or the CA file are invalid. It does not connect.
func (s Source) Validate() error {
	if _, err := s.newClient(s.URL); err != nil {
		return err
	}
	if s.ZooKeeper != "" {
		if _, err := latch.ParseURL(s.ZooKeeper); err != nil {
			return rejectf("--zk: %w", err)
		}
	}
	return nil
}

// requiresPassword reports whether Marathon rejects requests that have no credentials.
func (s Source) requiresPassword(ctx context.Context) (bool, error) {
	anonymous, err := client.New([]string{WithoutCredentials(s.URL)}, client.Options{CAFile: s.CAFile, IsInCluster: true})
	if err != nil {
		return false, err
	}

	res, err := anonymous.Send(ctx, http.MethodGet, "/v2/deployments", nil)
	if err != nil {
		return false, fmt.Errorf("check whether Marathon requires a password: %w", err)
	}
	return res.Status == http.StatusUnauthorized || res.Status == http.StatusForbidden, nil
}

// dialLatch connects to ZooKeeper. It uses s.ZooKeeper if set, and otherwise the URL that Marathon reported.
func (s Source) dialLatch(ctx context.Context, reportedURL string) (*latch.Latch, latch.URL, error) {
	u, err := latch.ParseURL(cmp.Or(s.ZooKeeper, reportedURL))
	if err != nil {
		return nil, u, rejectf("%w; pass Marathon's ZooKeeper URL as --zk", err)
	}
	l, err := latch.Dial(ctx, u)
	return l, u, err
}

// getInfo requests /v2/info.
func getInfo(ctx context.Context, marathon *client.Client) (info marathonInfo, err error) {
	err = marathon.Get(ctx, "/v2/info", &info)
	switch {
	case isDenied(err):
		return info, rejectf("Marathon denied GET /v2/info: %w; run this command with sudo on a machine of Marathon, with "+
			"that machine's own URL, or put the user and password of an administrator into the URL, or a valid DC/OS token into "+
			"--takeover_token_file", err)
	case err != nil:
		return info, fmt.Errorf("read Marathon's /v2/info: %w", err)
	}
	return info, nil
}

var userInfo = regexp.MustCompile(`//[^/]*@`)

// masterOf returns the address of the Mesos masters in a response of /v2/info, without credentials. It returns
// leaderURL if the response has no address that works on another machine.
func masterOf(response []byte, leaderURL string) string {
	var info struct {
		Config struct{ Master string } `json:"marathon_config"`
	}
	_ = json.Unmarshal(response, &info) // An invalid response leaves Master empty.
	master := info.Config.Master
	if master == "" || strings.HasPrefix(master, "file://") {
		master = leaderURL
	}
	return userInfo.ReplaceAllString(master, "//")
}

// getRootVersion returns the version of Marathon's root group, which changes with every change of a definition.
func getRootVersion(ctx context.Context, marathon *client.Client) (core.Timestamp, error) {
	var root struct{ Version core.Timestamp }
	if err := marathon.Get(ctx, "/v2/groups?embed=group.groups", &root); err != nil {
		return 0, fmt.Errorf("read the version of Marathon's root group: %w", err)
	}
	return root.Version, nil
}

func isDenied(err error) bool { return hasKind(err, core.Unauthorized) || hasKind(err, core.Forbidden) }

func hasKind(err error, kind core.ErrorKind) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == kind
}

// WithoutCredentials returns an HTTP URL without its user and password, or "" if the URL is invalid.
func WithoutCredentials(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	u.User = nil
	return u.String()
}

var shellSafeWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellQuote returns s in a form that a POSIX shell reads as one word.
func ShellQuote(s string) string {
	if shellSafeWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// ListMembers returns the members of Marathon's leader election as host:port. It omits those that it cannot learn because Marathon
// or ZooKeeper is unreachable or requires credentials.
func (s Source) ListMembers(ctx context.Context) (addresses []string) {
	var info marathonInfo
	if marathon, err := s.newClient(s.URL); err == nil {
		info, _ = getInfo(ctx, marathon) // s.ZooKeeper may be sufficient.
	}
	if info.Leader != "" {
		addresses = append(addresses, info.Leader)
	}

	l, _, err := s.dialLatch(ctx, info.ZooKeeper.URL)
	if err != nil {
		return addresses
	}
	defer l.Close()

	participants, _ := l.Participants()
	for _, p := range participants {
		if p.Address != info.Leader {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}
