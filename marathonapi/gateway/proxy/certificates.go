package proxy

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/cafile"
	"stadion/marathonapi/routing"
)

const maxCertFileBytes = 1 << 20

// certificateStore holds the certificates configured by flags and app labels. It reloads a certificate when its file
// changes.
type certificateStore struct {
	paths    []string
	labelDir string
	inline   *certificate // from Config.CertPEM, or nil
	fallback *certificate // self-signed; used if there is no other default certificate
	current  atomic.Pointer[certificateSet]

	mu         sync.Mutex // serializes reloads and guards labelFiles
	labelFiles map[string]core.PathID
}

// certificate is a parsed PEM file.
type certificate struct {
	source string
	pem    []byte
	*tls.Certificate
}

// certificateSet is the immutable result of one reload.
type certificateSet struct {
	byPath   map[string]*certificate
	byLabel  map[string]*certificate
	defaults []*certificate          // certificates that are not from labels; the first is served if no name matches
	byName   map[string]*certificate // the default certificates by DNS name, which may be a wildcard
	problems []routing.Problem
	unusable []*x509.Certificate // the certificates in the files that have never loaded, for example because of a wrong key
}

func newCertificateStore(config Config) (*certificateStore, error) {
	s := &certificateStore{paths: config.CertPaths, labelDir: config.CertDir}
	var err error
	if len(config.CertPEM) > 0 {
		s.inline, err = parseCertificate("HAPROXY_SSL_CERT", config.CertPEM)
		if err != nil {
			return nil, fmt.Errorf("load the certificate in HAPROXY_SSL_CERT: %w", err)
		}
	}

	s.fallback, err = newSelfSignedCertificate()
	if err != nil {
		return nil, fmt.Errorf("generate a self-signed certificate: %w", err)
	}

	for _, path := range s.paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			continue
		}
		if _, err := loadCertificate(path, nil); err != nil {
			return nil, fmt.Errorf("load --ssl_certs %s: %w", path, err)
		}
	}

	s.current.Store(&certificateSet{})
	s.reload()
	return s, nil
}

func parseCertificate(source string, pem []byte) (*certificate, error) {
	pair, err := cafile.ParseKeyPair(pem, pem)
	if err != nil {
		return nil, fmt.Errorf("expected a certificate and its private key in PEM format: %w", err)
	}
	return &certificate{source: source, pem: pem, Certificate: &pair}, nil
}

// loadCertificate reads a PEM file. If the file is unchanged, it returns the previous certificate. On failure, it
// returns the previous certificate along with the error, so that a partially written file does not cause an outage.
func loadCertificate(path string, previous *certificate) (*certificate, error) {
	info, err := os.Stat(path)
	if err != nil {
		return previous, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxCertFileBytes {
		return previous, errors.New("expected a regular file of at most 1 MiB")
	}

	pem, err := cafile.ReadPEM(path)
	if err != nil {
		return previous, err
	}
	if keyFile := separateKeyFile(path); keyFile != "" {
		key, err := cafile.ReadPEM(keyFile)
		if err != nil {
			return previous, err
		}
		pem = slices.Concat(pem, []byte("\n"), key)
	}

	if previous != nil && bytes.Equal(pem, previous.pem) {
		return previous, nil
	}

	loaded, err := parseCertificate(path, pem)
	return cmp.Or(loaded, previous), err
}

// readLeaf returns the first certificate in a PEM file, or nil if there is none.
func readLeaf(path string) *x509.Certificate {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxCertFileBytes {
		return nil
	}

	rest, _ := cafile.ReadPEM(path) // loadCertificate has reported the error.
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return nil
		}
		if leaf, err := x509.ParseCertificate(block.Bytes); err == nil {
			return leaf
		}
	}
}

// keyFileNames maps the names that Kubernetes and Certbot give to a certificate chain to the name of its key.
var keyFileNames = map[string]string{"tls.crt": "tls.key", "fullchain.pem": "privkey.pem"}

// companionFileNames lists the other files that Kubernetes and Certbot put beside a certificate chain.
var companionFileNames = []string{"tls.key", "ca.crt", "privkey.pem", "cert.pem", "chain.pem"}

// separateKeyFile returns the existing file that holds the key of a certificate, or "" if there is none.
func separateKeyFile(path string) string {
	name, isKnown := keyFileNames[filepath.Base(path)]
	if !isKnown {
		return ""
	}

	file := filepath.Join(filepath.Dir(path), name)
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || info.Size() > maxCertFileBytes {
		return ""
	}
	return file
}

func newSelfSignedCertificate() (*certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}

	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "Stadion gateway"},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().AddDate(10, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}

	leaf, err := x509.ParseCertificate(der)
	pair := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
	return &certificate{source: SelfSigned, Certificate: pair}, err
}

// setLabelFiles sets the certificate files referenced by app labels, and reloads the store if they have changed.
func (s *certificateStore) setLabelFiles(files map[string]core.PathID) {
	s.mu.Lock()
	changed := !maps.Equal(files, s.labelFiles)
	s.labelFiles = files
	s.mu.Unlock()

	if changed {
		s.reload()
	}
}

func (s *certificateStore) reload() {
	s.mu.Lock()
	defer s.mu.Unlock()

	old := s.current.Load()
	next := &certificateSet{
		byPath:  map[string]*certificate{},
		byLabel: map[string]*certificate{},
		byName:  map[string]*certificate{},
	}
	load := func(path string, app core.PathID) *certificate {
		loaded, err := loadCertificate(path, old.byPath[path])
		if err != nil {
			next.problems = append(next.problems, routing.Problem{
				App:    app,
				Impact: routing.NeedsOperator,
				Message: fmt.Sprintf(
					"Cannot load the certificate %s: %v. Correct the file; the gateway will read it again.", path, err),
			})
		}
		if loaded != nil {
			next.byPath[path] = loaded
		} else if leaf := readLeaf(path); leaf != nil {
			next.unusable = append(next.unusable, leaf)
		}
		return loaded
	}

	for _, path := range expandDirectories(s.paths, old) {
		next.addDefault(load(path, ""))
	}
	next.addDefault(s.inline)
	if len(next.defaults) == 0 {
		next.addDefault(s.fallback)
	}

	for file, app := range s.labelFiles {
		// Skip files outside the directory silently, because the routing table already reports them as problems.
		if path, ok := resolveWithin(s.labelDir, file); ok {
			next.byLabel[file] = load(path, app)
		}
	}

	// A new set makes coverageProblems check all routes again.
	if !reflect.DeepEqual(next, old) {
		s.current.Store(next)
	}
}

// expandDirectories replaces each directory by the visible files in it, in alphabetical order. It includes the chains in
// direct subdirectories, because Certbot keeps each site in live/NAME. A directory that cannot be read keeps its files from the
// previous set, so that their certificates stay in use.
func expandDirectories(paths []string, previous *certificateSet) []string {
	var files []string
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil {
			files = append(files, previous.filesAt(path)...)
			continue
		}

		hasPair := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return separateKeyFile(filepath.Join(path, e.Name())) != "" })
		for _, entry := range entries {
			file := filepath.Join(path, entry.Name())
			isCompanion := hasPair && slices.Contains(companionFileNames, entry.Name())
			if isCompanion || strings.HasPrefix(entry.Name(), ".") || entry.Name() == "README" {
				continue
			}

			if info, err := os.Stat(file); err == nil && info.IsDir() {
				files = append(files, chainsIn(file, previous)...)
			} else if err != nil {
				files = append(files, previous.filesAt(file)...)
			} else {
				files = append(files, file)
			}
		}
	}
	return files
}

// filesAt returns the files of the default certificates below a path. If there are none, it returns the path itself.
func (s *certificateSet) filesAt(path string) (files []string) {
	for _, c := range s.defaults {
		// Overlapping paths list a file twice, which must not multiply with each reload.
		if strings.HasPrefix(c.source, filepath.Clean(path)+string(filepath.Separator)) && !slices.Contains(files, c.source) {
			files = append(files, c.source)
		}
	}

	if len(files) == 0 {
		return []string{path}
	}
	return files
}

// chainsIn returns the chain that Certbot has put into a directory, if any. A broken link is included, so that it is reported and
// the previous certificate stays in use.
func chainsIn(dir string, previous *certificateSet) []string {
	chain := filepath.Join(dir, "fullchain.pem")

	// Certbot replaces the links one after the other, so either one marks the directory.
	for _, name := range []string{"fullchain.pem", "privkey.pem"} {
		_, err := os.Lstat(filepath.Join(dir, name))
		mayStillExist := previous.byPath[chain] != nil && !errors.Is(err, os.ErrNotExist)
		if err == nil || mayStillExist {
			return []string{chain}
		}
	}
	return nil
}

// resolveWithin resolves file against dir if file is relative. It returns the resulting path and reports whether that
// path is inside dir.
func resolveWithin(dir, file string) (string, bool) {
	base, err := filepath.Abs(dir)
	if dir == "" || err != nil {
		return "", false
	}

	if !filepath.IsAbs(file) {
		file = filepath.Join(base, file)
	}
	relative, err := filepath.Rel(base, file)
	return filepath.Join(base, relative), err == nil && filepath.IsLocal(relative)
}

// addDefault adds c unless it is nil. If two certificates have the same name, the one that expires later is served.
func (s *certificateSet) addDefault(c *certificate) {
	if c == nil {
		return
	}
	s.defaults = append(s.defaults, c)
	for _, name := range c.names() {
		name = strings.ToLower(name)
		if other := s.byName[name]; other == nil || c.Leaf.NotAfter.After(other.Leaf.NotAfter) {
			s.byName[name] = c
		}
	}
}

func (c *certificate) names() []string {
	if len(c.Leaf.DNSNames) > 0 {
		return c.Leaf.DNSNames
	}
	return []string{c.Leaf.Subject.CommonName}
}

func (s *certificateStore) problems() []routing.Problem { return s.current.Load().problems }

// tlsConfig returns the settings for terminating TLS on a frontend.
func (p *Proxy) tlsConfig(f *frontend) *tls.Config {
	if f.protocol == routing.HTTP {
		return p.httpTLS
	}
	return p.streamTLS
}

// newTLSConfig returns the TLS settings of a server. All connections share one tls.Config, so that clients can resume
// their sessions.
func (p *Proxy) newTLSConfig(protocols ...string) *tls.Config {
	return &tls.Config{NextProtos: protocols, GetCertificate: p.chooseCertificate}
}

// chooseStreamProtocol returns the settings that select the first of a TCP port's protocols that the client offers. If there is none,
// it returns nil, and the handshake continues without a protocol, as with HAProxy.
func (p *Proxy) chooseStreamProtocol(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	conn := hello.Conn.(*clientConn)
	f := p.snapshot.Load().frontendFor(conn.socket, conn.localIP)
	if f == nil {
		return nil, nil
	}

	for protocol := range strings.SplitSeq(f.alpn, ",") {
		if slices.Contains(hello.SupportedProtos, protocol) {
			return p.newTLSConfig(protocol), nil // It inherits the keys of the session tickets.
		}
	}
	return nil, nil
}

// chooseCertificate returns the certificate for a TLS handshake.
func (p *Proxy) chooseCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	conn := hello.Conn.(*clientConn)
	s := p.snapshot.Load()
	f := s.frontendFor(conn.socket, conn.localIP)
	return p.certificates.current.Load().choose(s, f, routing.NormalizeHost(hello.ServerName)).Certificate, nil
}

// choose returns the certificate for a server name on a frontend, which may be nil. If an app label sets a certificate for the
// port or host, that certificate takes precedence. Otherwise, the result is the default certificate that matches the server
// name, or else the first default certificate.
func (s *certificateSet) choose(routes *snapshot, f *frontend, name string) *certificate {
	var file string
	if f != nil && f.certFile != "" {
		file = f.certFile
	} else if i := routes.certHosts.find(name); i >= 0 {
		file = routes.certHostFiles[i]
	}

	_, parent, _ := strings.Cut(name, ".")
	return cmp.Or(s.byLabel[file], s.byName[name], s.byName["*."+parent], s.defaults[0])
}

// SelfSigned is the source of the certificate that the proxy generates if it has no default certificate.
const SelfSigned = "self-signed"

// CertificateInfo describes a certificate that the proxy serves.
type CertificateInfo struct {
	Source    string // the file, "HAPROXY_SSL_CERT" or SelfSigned
	Names     []string
	NotBefore time.Time
	NotAfter  time.Time
}

// Certificates lists the loaded certificates, sorted by source.
func (p *Proxy) Certificates() []CertificateInfo {
	set := p.certificates.current.Load()
	var infos []CertificateInfo
	for _, c := range slices.AppendSeq(slices.Clone(set.defaults), maps.Values(set.byPath)) {
		infos = append(infos, CertificateInfo{Source: c.source, Names: c.names(), NotBefore: c.Leaf.NotBefore, NotAfter: c.Leaf.NotAfter})
	}
	slices.SortFunc(infos, func(a, b CertificateInfo) int { return cmp.Compare(a.Source, b.Source) })
	return slices.CompactFunc(infos, func(a, b CertificateInfo) bool { return a.Source == b.Source })
}
