package types

import (
	"time"

	"stadion/core"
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
	Source    string         `json:"source"` // the file on the gateway's machine, or "HAPROXY_SSL_CERT"
	ExpiresAt core.Timestamp `json:"expiresAt"`
}
