package installation

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"
)

// trustStore describes how a Linux distribution adds a CA to those that libcurl, and therefore the fetcher of Mesos, trusts.
type trustStore struct {
	link    string // to ServersCAFile
	command string // rebuilds the bundle of CAs
	bundle  string
}

var trustStores = []trustStore{
	{"/usr/local/share/ca-certificates/stadion-servers.crt", "update-ca-certificates", "/etc/ssl/certs/ca-certificates.crt"}, // Debian
	{"/etc/pki/ca-trust/source/anchors/stadion-servers.crt", "update-ca-trust", "/etc/pki/tls/certs/ca-bundle.crt"},          // Red Hat
}

// TrustBundleDirs is the value of systemd's ReadWritePaths with which a unit can rebuild the system's bundle of CAs.
const TrustBundleDirs = "-/etc/ssl/certs -/etc/pki/ca-trust/extracted"

// ErrNoTrustStore means that the operator must add ServersCAFile to the system's CAs.
var ErrNoTrustStore = errors.New("this system has neither update-ca-certificates nor update-ca-trust")

// AgentDirectory returns the Directory with ServersCA. Thousands of agents poll it, so it may be up to syncInterval old.
func (c *Cluster) AgentDirectory(ctx context.Context) (Directory, error) {
	c.forAgents.Lock()
	defer c.forAgents.Unlock()
	if time.Since(c.forAgents.readAt) < syncInterval {
		return c.forAgents.directory, nil
	}

	d, err := c.Directory(ctx)
	if err != nil {
		return d, err
	}
	records, err := c.Records(ctx)
	if err != nil {
		return d, err
	}

	// A client rejects a certificate unless all of its names are permitted.
	names := slices.Concat(d.Hosts, c.Layout.certifiedNames())
	for _, r := range records {
		names = append(names, r.CertifiedNames...)
	}
	d.ServersCA, err = c.Layout.limitCA(names)
	if err != nil {
		return d, err
	}

	c.forAgents.directory = d
	c.forAgents.readAt = time.Now()
	return d, nil
}

// certifiedNames returns the names and addresses in CertificateFile, or nil if the machine has no certificate.
func (l Layout) certifiedNames() []string {
	pair, err := l.Certificate()
	if err != nil {
		return nil
	}

	names := pair.Leaf.DNSNames
	for _, ip := range pair.Leaf.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

// limitCA returns a second certificate for the CA's key, whose name constraints permit only the given names and addresses. The
// same names give the same certificate, apart from its signature.
func (l Layout) limitCA(names []string) ([]byte, error) {
	ca, err := tls.LoadX509KeyPair(l.Path(CAFile), l.Path(CAKeyFile))
	if err != nil {
		return nil, fmt.Errorf("load the CA from %s and %s: %w", CAFile, CAKeyFile, err)
	}

	// A kind of name without any constraint would be unlimited.
	names = slices.Concat(names, []string{"localhost", "127.0.0.1"})
	slices.Sort(names)
	names = slices.Compact(names)

	const serialBytes = 16
	limited := *ca.Leaf
	limited.SerialNumber = new(big.Int).SetBytes(sign(ca.Leaf.Raw, strings.Join(names, " "))[:serialBytes])
	limited.PermittedDNSDomainsCritical = true
	for _, name := range names {
		ip := net.ParseIP(name)
		if ip == nil {
			limited.PermittedDNSDomains = append(limited.PermittedDNSDomains, strings.TrimSuffix(name, "."))
			continue
		}

		if ip.To4() != nil {
			ip = ip.To4()
		}
		limited.PermittedIPRanges = append(limited.PermittedIPRanges, &net.IPNet{IP: ip, Mask: net.CIDRMask(8*len(ip), 8*len(ip))})
	}

	der, err := x509.CreateCertificate(rand.Reader, &limited, &limited, limited.PublicKey, ca.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("limit the CA to the servers: %w", err)
	}
	return encodePEM(certificateBlock, der), nil
}

// InstallTrust adds Directory.ServersCA to the system's CAs. Each download starts a new fetcher, so nothing needs a restart. If
// the result is ErrNoTrustStore, only ServersCAFile has been written.
func (l Layout) InstallTrust(ctx context.Context, serversCA []byte) error {
	for _, s := range trustStores {
		if _, err := exec.LookPath(s.command); err != nil || !l.Has(path.Dir(s.link)) {
			continue
		}

		if err := os.Symlink(ServersCAFile, l.Path(s.link)); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("add the CA of the servers to the system: %w", err)
		}
		if err := os.RemoveAll(l.Path(installedTrustFile)); err != nil {
			return err
		}
		return l.updateTrust(ctx, serversCA)
	}

	if err := l.updateTrust(ctx, serversCA); err != nil {
		return err
	}
	return ErrNoTrustStore
}

// UntrustedCAs returns the subjects of the operator's CAs in Directory.TrustedCAs that the system's bundle does not vouch for.
func (l Layout) UntrustedCAs(trustedCAs []byte) (subjects []string) {
	// Go's own pool would not show the changes since this process first used it.
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Intermediates.AppendCertsFromPEM(trustedCAs)
	for _, s := range trustStores {
		bundle, _ := l.Read(s.bundle) // A system has only one of them.
		options.Roots.AppendCertsFromPEM(bundle)
	}

	pin, _ := l.Pin() // Without it, the result also names the cluster's CA.
	for block, rest := pem.Decode(trustedCAs); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil || digest(ca.Raw) == pin {
			continue
		}
		if _, err := ca.Verify(options); err != nil {
			subjects = append(subjects, printable(ca.Subject.String()))
		}
	}
	return subjects
}

// updateTrust replaces ServersCAFile and rebuilds the system's bundle if the servers have changed.
func (l Layout) updateTrust(ctx context.Context, serversCA []byte) error {
	ca, err := x509.ParseCertificate(decodePEM(certificateBlock, serversCA))
	if err != nil {
		return fmt.Errorf("decode the CA of the servers: %w", err)
	}

	lock, err := l.Lock(trustLockFile, true)
	if err != nil {
		return err
	}
	defer lock.Close()

	installed, _ := l.Read(installedTrustFile) // The update replaces an unreadable file.
	if bytes.Equal(installed, ca.RawTBSCertificate) {
		return nil
	}

	if err := l.Write(ServersCAFile, encodePEM(certificateBlock, ca.Raw), Public); err != nil {
		return err
	}
	if err := l.rebuildTrustBundle(ctx); err != nil {
		return err
	}
	return l.Write(installedTrustFile, ca.RawTBSCertificate, RootOnly)
}

// withdrawTrust removes ServersCAFile from the system's CAs. The unit's sandbox cannot delete the link, which then has no effect.
func (l Layout) withdrawTrust(ctx context.Context) error {
	if !l.Has(installedTrustFile) {
		return nil
	}
	if err := os.RemoveAll(l.Path(ServersCAFile)); err != nil {
		return err
	}
	return l.rebuildTrustBundle(ctx)
}

func (l Layout) rebuildTrustBundle(ctx context.Context) error {
	for _, s := range trustStores {
		if !l.Has(s.link) {
			continue
		}

		// The unit's umask would hide the bundle from other users.
		output, err := exec.CommandContext(ctx, "/bin/sh", "-c", "umask 022; exec "+s.command).CombinedOutput()
		if err != nil {
			return fmt.Errorf("run %s: %w: %s", s.command, err, bytes.TrimSpace(output))
		}
	}
	return nil
}
