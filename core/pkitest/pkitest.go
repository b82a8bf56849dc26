// Package pkitest creates certificates for tests.
package pkitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Authority is a certificate authority for tests.
type Authority struct {
	Cert *x509.Certificate
	File string // path of a PEM file that contains Cert

	t          *testing.T
	dir        string
	key        *ecdsa.PrivateKey
	lastSerial int64 // last serial number issued
}

// New creates an Authority. Its files are removed when the test ends.
func New(t *testing.T) *Authority {
	t.Helper()
	a := &Authority{t: t, dir: t.TempDir()}
	a.Cert, a.key = a.sign(&x509.Certificate{
		Subject:               pkix.Name{CommonName: "authority"},
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
		NotAfter:              time.Now().Add(time.Hour),
	})

	a.File = filepath.Join(a.dir, "ca.pem")
	a.write(a.File, pem.Block{Type: "CERTIFICATE", Bytes: a.Cert.Raw})
	return a
}

func (a *Authority) sign(c *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}

	a.lastSerial++
	c.SerialNumber = big.NewInt(a.lastSerial)
	c.NotBefore = time.Now().Add(-2 * time.Hour)

	parent, signer := a.Cert, a.key
	if parent == nil {
		parent, signer = c, key
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	out, err := x509.ParseCertificate(raw)
	if err != nil {
		a.t.Fatal(err)
	}
	return out, key
}

// Issue creates a certificate for name and ips that expires after validFor. The certificate is valid for both servers
// and clients. Issue writes it with its key to one PEM file and returns the path.
func (a *Authority) Issue(name string, validFor time.Duration, ips ...string) string {
	a.t.Helper()
	c := &x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		NotAfter:    time.Now().Add(validFor),
		DNSNames:    []string{name},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		KeyUsage:    x509.KeyUsageDigitalSignature,
	}
	for _, ip := range ips {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(ip))
	}

	cert, key := a.sign(c)
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}

	file := filepath.Join(a.dir, name+".pem")
	a.write(file, pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}, pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	return file
}

func (a *Authority) write(file string, blocks ...pem.Block) {
	a.t.Helper()
	var out []byte
	for i := range blocks {
		out = append(out, pem.EncodeToMemory(&blocks[i])...)
	}
	if err := os.WriteFile(file, out, 0o600); err != nil {
		a.t.Fatal(err)
	}
}
