package installation

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/zap"
)

func layoutWithSecrets(t *testing.T) Layout {
	l := layoutWithCertificate(t, time.Now())
	failOnError(t, l.IssueCertificate("127.0.0.1", time.Now()))
	failOnError(t, l.MakeDir(SecretsDir, Access{Mode: 0o700}))
	failOnError(t, l.MakeDir(PrivateDir, Access{Mode: 0o700}))
	return l
}

func TestOnlyServersCanCopySecrets(t *testing.T) {
	source := layoutWithSecrets(t)
	target := layoutWithSecrets(t)
	failOnError(t, source.Write(EndpointsFile, Directory{Hosts: []string{"127.0.0.1"}}.Endpoints(), RootOnly))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	failOnError(t, err)
	go func() { _ = (&Cluster{Layout: source}).ServeJoins(t.Context(), listener, zap.NewNop()) }()
	peers, err := source.Peers("", []string{"127.0.0.1"})
	failOnError(t, err)
	peers[0].Address = listener.Addr().String()

	failOnError(t, target.writeSecret("shop/db", []byte("old"), 1))
	failOnError(t, source.SetSecret(t.Context(), nil, "shop/db", []byte("new")))
	failOnError(t, target.copySecrets(t.Context(), peers))
	failOnError(t, target.writeSecret("shop/db", []byte("stale"), 2))
	value, err := target.Read(SecretsDir + "/shop/db")
	if string(value) != "new" {
		t.Errorf("the copied secret is %q, %v, want the newest value", value, err)
	}

	expectRejection := func(description string, client JoinClient, name string) {
		_, err := client.fetchSecrets(t.Context(), name)
		if err == nil {
			t.Errorf("%s has read %s", description, name)
		}
	}
	expectRejection("a server", peers[0], "../ca.key")
	stranger := JoinClient{Address: peers[0].Address, Pin: peers[0].Pin}
	expectRejection("a client without a certificate", stranger, "shop/db")
	foreign, err := target.Peers("", []string{"127.0.0.1"})
	failOnError(t, err)
	stranger.certificates = foreign[0].certificates
	expectRejection("a server of another cluster", stranger, "shop/db")
	failOnError(t, source.Write(EndpointsFile, Directory{Hosts: []string{"10.9.9.9"}}.Endpoints(), RootOnly))
	expectRejection("a removed server", peers[0], "shop/db")
}

func TestRejectedSecretChangesNothing(t *testing.T) {
	l := layoutWithSecrets(t)
	expectRejection := func(name string, size int, peers ...JoinClient) {
		err := l.SetSecret(t.Context(), peers, name, make([]byte, size))
		if err == nil || l.Has(SecretsDir+"/"+name) {
			t.Errorf("SetSecret(%s) = %v, want an error and no file", name, err)
		}
	}
	expectRejection("../outside", 1)
	expectRejection("empty", 0)
	expectRejection("large", MaxSecretBytes+1)
	expectRejection("unreachable", 1, JoinClient{Address: "127.0.0.1:1"})
	for n := range maxSecrets {
		failOnError(t, os.WriteFile(l.Path(fmt.Sprint(SecretsDir, "/", n)), nil, 0o600))
	}
	expectRejection("too-many", 1)
}
