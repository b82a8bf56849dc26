package installation

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// membershipInterval is the time between two calls of CheckMembership by a running member.
const membershipInterval = 5 * time.Second

// CheckMembership returns an error that matches ErrNotMember if another server has a quorum and does not list the host as a
// member. That is the case after a removal, and after a recovery without this machine. Servers that do not respond are
// ignored, so that a whole cluster can start.
//
// It queries each server separately. The machines that a recovery has left behind can still form a quorum, and would confirm
// each other's membership.
func (l Layout) CheckMembership(ctx context.Context, host string) error {
	config, err := l.ClientTLS()
	if err != nil {
		return err
	}
	contents, err := l.Read(EndpointsFile)
	if err != nil {
		return err
	}
	endpoints := slices.DeleteFunc(strings.Fields(string(contents)), func(e string) bool { return e == ClientURL(host) })
	isExcluded := make([]bool, len(endpoints))
	var queries sync.WaitGroup
	for n, endpoint := range endpoints {
		queries.Go(func() { isExcluded[n] = isExcludedBy(ctx, endpoint, config, host) })
	}
	queries.Wait()
	n := slices.Index(isExcluded, true)
	if n < 0 {
		return nil
	}
	return fmt.Errorf(`%w, because the cluster at %s has removed it or has been recovered without it; %s, and run that `+
		"command on this machine", ErrNotMember, endpoints[n], NewTokenAdvice)
}

// isExcludedBy reports whether the member at an endpoint has a quorum, and its cluster has no member on the host.
func isExcludedBy(ctx context.Context, endpoint string, config *tls.Config, host string) bool {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), statusTimeout)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: config, Logger: zap.NewNop()})
	if err != nil {
		return false
	}
	defer client.Close()
	member, err := (&Cluster{Etcd: client}).Member(ctx, host)
	return err == nil && member == nil
}

// retireRemovedMachine stops and disables the server, the member and the Service of a machine that is no longer a member. The
// server could otherwise remain the leader, and the Service would keep exchanging users and settings with the cluster.
func retireRemovedMachine(ctx context.Context, c *Cluster, m Machine) error {
	member, err := c.Member(ctx, m.Host)
	if err != nil || member != nil || !m.IsComplete {
		return err
	}
	err = Systemctl(ctx, "disable", "--now", ServerUnit, EtcdUnit)
	if err != nil {
		return err
	}
	// This unit comes last, because stopping it terminates this process.
	return Systemctl(ctx, "disable", "--now", MachineUnit)
}
