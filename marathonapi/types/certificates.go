package types

import (
	"time"

	"stadion/core"
	"stadion/core/format"
)

// maxExpiryWarning is the longest time before its expiry at which a certificate is reported.
const maxExpiryWarning = 30 * 24 * time.Hour

// IsCertificateExpiring reports whether a certificate has expired, or expires within 30 days and within a quarter of its lifetime.
// Renewals usually happen when a third is left, so a short-lived certificate is reported only after they have failed.
func IsCertificateExpiring(notBefore, notAfter, now time.Time) bool {
	return notAfter.Sub(now) <= min(maxExpiryWarning, notAfter.Sub(notBefore)/4)
}

// GatewayCertificate is the certificate of a site that a gateway serves.
type GatewayCertificate struct {
	Source    string         `json:"source"`          // the file on the gateway's machine, or "HAPROXY_SSL_CERT"
	Hosts     string         `json:"hosts,omitempty"` // the first of its names, separated by commas
	ExpiresAt core.Timestamp `json:"expiresAt"`
}

// Limits on the list of expiry dates.
const (
	MaxExpiries = 20
	// MaxReportedCertificates limits GatewayReport.Certificates. The additional one shows the leader that its list is incomplete.
	MaxReportedCertificates = MaxExpiries + 1
)

// ExpiryKind says in words what expires.
type ExpiryKind string

// The values of ExpiryKind.
const (
	ExpirySite    ExpiryKind = "site certificate"
	ExpiryCluster ExpiryKind = "cluster certificate"
	ExpiryCA      ExpiryKind = "CA certificate"
	ExpiryToken   ExpiryKind = "API token"
)

// Expiry is a certificate or an API token with the time at which it expires.
type Expiry struct {
	Kind      ExpiryKind     `json:"kind"`
	Name      string         `json:"name,omitempty"`    // the hosts of a site, the subject of another certificate, or a token's name and ID
	File      string         `json:"file,omitempty"`    // the source of a certificate
	Holders   []string       `json:"holders,omitempty"` // the gateways or servers that use a certificate, or the owner of a token
	ExpiresAt core.Timestamp `json:"expiresAt"`
}

// DescribeDate returns the day of the expiry in UTC.
func (e Expiry) DescribeDate() string { return e.ExpiresAt.Time().UTC().Format(time.DateOnly) }

// DescribeRemaining returns a string such as "in 21 days" or "expired".
func (e Expiry) DescribeRemaining(now core.Timestamp) string {
	if e.ExpiresAt <= now {
		return "expired"
	}
	return "in " + format.Duration(e.ExpiresAt.Time().Sub(now.Time()))
}

// Expiries lists the certificates and API tokens that a user may see.
type Expiries struct {
	Items []Expiry `json:"items,omitempty"` // soonest first; at most MaxExpiries
	Notes []string `json:"notes,omitempty"` // a sentence for each part that Items lacks
}
