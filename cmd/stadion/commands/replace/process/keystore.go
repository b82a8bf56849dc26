package process

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// Keystore holds the contents of Marathon's Java keystore in PEM format.
type Keystore struct {
	Certificate []byte // the server's certificate, followed by its issuers
	Key         []byte // unencrypted
	Trusted     []byte // all certificates in the keystore; Marathon trusts them when it forwards a request
}

// Keystore reads the JKS or PKCS #12 file in Marathon's --ssl_keystore_path. It returns nil if Marathon serves no HTTPS, and an
// error unless the file has exactly one key.
func (m *Marathon) Keystore() (*Keystore, error) {
	if m.HTTPSAddress() == "" {
		return nil, nil
	}

	name := m.Flags["ssl_keystore_path"]
	contents, err := m.ReadFile(name)
	if err != nil {
		return nil, err
	}
	store, err := decodeKeystore(contents, m.Flags["ssl_keystore_password"])
	if err != nil {
		return nil, fmt.Errorf("decode the keystore %q: %w", name, err)
	}
	return store, nil
}

var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

func decodeKeystore(contents []byte, password string) (*Keystore, error) {
	decode := decodePKCS12
	if bytes.HasPrefix(contents, jksMagic) {
		decode = decodeJKS
	}
	key, certificates, err := decode(contents, password)
	if err != nil {
		return nil, err
	}

	chain := chainOf(key, certificates)
	if len(chain) == 0 {
		return nil, errors.New("it has no certificate for its key")
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}

	return &Keystore{
		Certificate: encodeCertificates(chain),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}),
		Trusted:     encodeCertificates(certificates),
	}, nil
}

func decodePKCS12(contents []byte, password string) (any, []*x509.Certificate, error) {
	key, first, others, err := pkcs12.DecodeChain(contents, password)
	return key, append([]*x509.Certificate{first}, others...), err
}

// decodeJKS returns the only key, and all certificates. Those of the key's entry come first.
func decodeJKS(contents []byte, password string) (any, []*x509.Certificate, error) {
	store := jks.New(jks.WithOrderedAliases())
	if err := store.Load(bytes.NewReader(contents), []byte(password)); err != nil {
		return nil, nil, err
	}

	// With several keys, Java chooses one for each connection, which a single certificate cannot reproduce.
	keys := slices.DeleteFunc(store.Aliases(), store.IsTrustedCertificateEntry)
	if len(keys) != 1 {
		return nil, nil, fmt.Errorf("it has %d keys instead of one", len(keys))
	}
	entry, err := store.GetPrivateKeyEntry(keys[0], []byte(password))
	if err != nil {
		return nil, nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return nil, nil, err
	}

	encoded := entry.CertificateChain
	for _, alias := range store.Aliases() {
		if trusted, err := store.GetTrustedCertificateEntry(alias); err == nil {
			encoded = append(encoded, trusted.Certificate)
		}
	}

	var certificates []*x509.Certificate
	for _, c := range encoded {
		certificate, err := x509.ParseCertificate(c.Content)
		if err != nil {
			return nil, nil, err
		}
		certificates = append(certificates, certificate)
	}
	return key, certificates, nil
}

// chainOf returns the first certificate for a key, followed by its issuers. PKCS #12 does not separate them from other certificates.
func chainOf(key any, certificates []*x509.Certificate) (chain []*x509.Certificate) {
	signer, isSigner := key.(crypto.Signer)
	if !isSigner {
		return nil
	}
	next := slices.IndexFunc(certificates, func(c *x509.Certificate) bool {
		public, isComparable := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return isComparable && public.Equal(signer.Public())
	})

	for next >= 0 {
		last := certificates[next]
		chain = append(chain, last)
		if bytes.Equal(last.RawIssuer, last.RawSubject) {
			break
		}
		next = slices.IndexFunc(certificates, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, last.RawIssuer) && !slices.ContainsFunc(chain, c.Equal)
		})
	}
	return chain
}

func encodeCertificates(certificates []*x509.Certificate) (encoded []byte) {
	for _, c := range certificates {
		encoded = append(encoded, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return encoded
}
