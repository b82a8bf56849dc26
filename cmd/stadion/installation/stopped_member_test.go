package installation

import (
	"errors"
	"net/url"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

func TestStoppedMemberRejectsRequestsInsteadOfCrashing(t *testing.T) {
	cfg := embed.NewConfig()
	cfg.Dir = t.TempDir()
	cfg.ListenClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls = nil
	cfg.EnableGRPCGateway = false
	cfg.LogLevel = "panic"
	member, err := startMember(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	<-member.Server.ReadyNotify()

	endpoint := member.Clients[0].Addr().String()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, MaxUnaryRetries: 1, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Status(t.Context(), endpoint); err != nil {
		t.Fatalf("status of the running member: %v", err)
	}

	member.Server.Stop()

	if _, err := client.Status(t.Context(), endpoint); !errors.Is(err, rpctypes.ErrStopped) {
		t.Errorf("error of the status = %v, want %v", err, rpctypes.ErrStopped)
	}
	if _, err := client.Get(t.Context(), "key", clientv3.WithSerializable()); !errors.Is(err, rpctypes.ErrStopped) {
		t.Errorf("error of a local read = %v, want %v", err, rpctypes.ErrStopped)
	}
}
