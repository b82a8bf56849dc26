package mesos_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/offers/inspect"
	"stadion/offers/mesos"
	"stadion/offers/minimesos"
)

// writeCertificate writes a self-signed RSA certificate and its key to a file in a new directory. As in many Mesos
// clusters, the certificate names its host only in the common name.
func writeCertificate(t *testing.T, host string) (file string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: host}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	data := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	data = append(data, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...)
	file = filepath.Join(t.TempDir(), "mesos.pem")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// secureCluster starts a cluster that uses the certificate in file. It returns the master's address.
func secureCluster(t *testing.T, file string, clientAuth tls.ClientAuthType) string {
	t.Helper()
	certificate, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	c := cluster(t, func(cfg *minimesos.Config) {
		cfg.TLS = minimesos.DefaultTLS(certificate)
		cfg.TLS.ClientAuth = clientAuth
		cfg.Agents[0].Hostname = "localhost"
	})
	return strings.Replace(c.Addr(), "127.0.0.1", "localhost", 1)
}

// sslEnv returns an environment with the given variables, which are NAME=VALUE pairs without the prefix LIBPROCESS_SSL_.
func sslEnv(pairs string) func(string) string {
	env := map[string]string{}
	for _, pair := range strings.Fields(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		env["LIBPROCESS_SSL_"+name] = value
	}
	return func(name string) string { return env[name] }
}

// S4: the variables of libprocess configure TLS, and an error names the variable that fixes it.
func TestS4LibprocessVariables(t *testing.T) {
	file := writeCertificate(t, "localhost")
	otherFile := writeCertificate(t, "other")
	master := secureCluster(t, file, tls.NoClientCert)
	misnamed := secureCluster(t, otherFile, tls.NoClientCert)
	mutual := secureCluster(t, file, tls.RequireAnyClientCert)
	plain := cluster(t, nil).Addr()
	trusting := "ENABLED=1 CA_FILE=" + file
	for name, c := range map[string]struct{ master, env, wantErr string }{
		"CA file":                    {master, trusting, ""},
		"CA directory":               {master, "ENABLED=true CA_DIR=" + filepath.Dir(file), ""},
		"unknown CA":                 {master, "ENABLED=true", "LIBPROCESS_SSL_CA_FILE"},
		"other CA":                   {master, "ENABLED=true CA_FILE=" + otherFile, "unknown authority"},
		"other host":                 {misnamed, "ENABLED=true CA_FILE=" + otherFile, "verify the certificate"},
		"no verification":            {misnamed, "ENABLED=true VERIFY_CERT=false", ""},
		"implied verification":       {misnamed, "ENABLED=true VERIFY_CERT=false REQUIRE_CERT=true", "verify the certificate"},
		"https without variables":    {"https://" + master, "", "LIBPROCESS_SSL_CIPHERS"},
		"only strong ciphers":        {master, trusting + " CIPHERS=ECDHE-RSA-AES128-GCM-SHA256:!AES128-SHA", "LIBPROCESS_SSL_CIPHERS"},
		"named weak cipher":          {master, trusting + " CIPHERS=RC4-SHA:AES256-SHA", ""},
		"client certificate":         {mutual, trusting + " CERT_FILE=" + file + " KEY_FILE=" + file, ""},
		"no client certificate":      {mutual, trusting, "LIBPROCESS_SSL_CERT_FILE"},
		"no key":                     {mutual, trusting + " CERT_FILE=" + file, "LIBPROCESS_SSL_KEY_FILE"},
		"plain master":               {plain, trusting, "has TLS enabled"},
		"downgrade":                  {plain, trusting + " SUPPORT_DOWNGRADE=true", ""},
		"no downgrade to evade a CA": {misnamed, trusting + " SUPPORT_DOWNGRADE=true", "verify the certificate"},
		"disabled":                   {plain, "ENABLED=0 CA_FILE=/missing", ""},
		"missing CA file":            {master, "ENABLED=1 CA_FILE=/missing", "invalid value of LIBPROCESS_SSL_CA_FILE"},
		"invalid switch":             {master, trusting + " VERIFY_CERT=maybe", "invalid value of LIBPROCESS_SSL_VERIFY_CERT"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := mesos.Config{Master: c.master}
			err := cfg.ConfigureTLS(sslEnv(c.env))
			if err == nil {
				_, err = mesos.CheckMaster(t.Context(), cfg)
			}
			if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("error = %v, want %q", err, c.wantErr)
			}
		})
	}
}

// S4: the stream, the calls and the requests to agents all use the TLS settings.
func TestS4TLSOnMinimesos(t *testing.T) {
	file := writeCertificate(t, "localhost")
	l := newTestFramework(t, secureCluster(t, file, tls.RequireAnyClientCert), "", func(cfg *mesos.Config) {
		if err := cfg.ConfigureTLS(sslEnv("ENABLED=true CA_FILE=" + file + " CERT_FILE=" + file + " KEY_FILE=" + file)); err != nil {
			t.Fatal(err)
		}
	})
	o := l.offer()
	l.launch(o, "t1")
	l.update("t1", "TASK_RUNNING")
	// A simulated agent has no sandboxes, but it can only say so over a working connection.
	_, err := l.Files(t.Context(), inspect.Task{ID: "t1", AgentID: o.Agent.ID}, "/")
	if err == nil || !strings.Contains(err.Error(), "The agent has no sandbox") {
		t.Errorf("error = %v, want the agent's response", err)
	}
}
