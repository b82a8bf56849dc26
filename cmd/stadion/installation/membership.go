package installation

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/leader/election"
	"stadion/leader/store"
)

// membershipInterval is the time between two calls of CheckMembership by a running member.
const membershipInterval = 5 * time.Second

// CheckMembership returns an error that matches ErrNotMember if another server has a quorum and does not list the host as a
// member. That is the case after a removal, and after a recovery without this machine. Servers that do not respond are
// ignored, so that a whole cluster can start.
//
// It queries each server separately. The machines that a recovery has left behind can still form a quorum, and would confirm
// each other's membership. A cluster counts only while it controls its engine, and one that has this member takes precedence.
// A majority therefore accepts a recovery only after its own leader has found the higher generation.
func (l Layout) CheckMembership(ctx context.Context, host string) error {
	config, err := l.ClientTLS()
	if err != nil {
		return err
	}
	endpoints, clusterID, err := l.endpointsToQuery()
	if err != nil {
		return err
	}
	settings, err := l.ServerSettings()
	if err != nil {
		return err
	}

	verdicts := make([]verdict, len(endpoints))
	var queries sync.WaitGroup
	for n, endpoint := range endpoints {
		queries.Go(func() { verdicts[n] = queryMembership(ctx, endpoint, config, host, clusterID, settings.EtcdPrefix()) })
	}
	queries.Wait()

	n := slices.Index(verdicts, excluded)
	if n < 0 || slices.Contains(verdicts, included) {
		return nil
	}
	return fmt.Errorf(`%w, because the cluster at %s has removed it or has been recovered without it; %s, and run that `+
		"command on this machine", ErrNotMember, endpoints[n], NewTokenAdvice)
}

// Endpoints returns the stored client URLs of the etcd members, and the ID of their cluster or "". A pod stores the ID and the other
// members only once it is a voter.
func (l Layout) Endpoints() (endpoints []string, clusterID string, err error) {
	contents, err := l.Read(EndpointsFile)
	if err != nil {
		return nil, "", err
	}

	endpoints, clusterID = election.ParseEndpoints(contents)
	return endpoints, clusterID, nil
}

// endpointsToQuery returns the members that CheckMembership queries, and the ID of this machine's cluster or "".
func (l Layout) endpointsToQuery() (endpoints []string, clusterID string, err error) {
	endpoints, clusterID, err = l.Endpoints()
	if err != nil {
		return nil, "", err
	}

	// The cluster may be recovered without a pod before that pod has become a voter.
	if clusterID != "" || !l.Has(PeersFile) {
		return endpoints, clusterID, nil
	}

	peers, err := l.Peers()
	if err != nil {
		return nil, "", err
	}
	for _, host := range peers {
		endpoints = append(endpoints, Endpoint{Host: host}.ClientURL())
	}
	return endpoints, "", nil
}

// CheckInControl returns an error unless the cluster of the member at an endpoint has taken control of an engine.
func (l Layout) CheckInControl(ctx context.Context, e Endpoint) error {
	config, configErr := l.ClientTLS()
	settings, settingsErr := l.ServerSettings()
	if err := errors.Join(configErr, settingsErr); err != nil {
		return err
	}

	if queryMembership(ctx, e.ClientURL(), config, e.Host, "", settings.EtcdPrefix()) != included {
		return errors.New("the server has not taken control of the tasks")
	}
	return nil
}

// verdict is a cluster's view of a machine.
type verdict int

const (
	undecided verdict = iota // the cluster has no quorum or does not control an engine
	included
	excluded
)

// EtcdPrefix returns the prefix below which a server with these settings stores its state.
func (e Environment) EtcdPrefix() string {
	_, zooKeeperPath, _ := strings.Cut(strings.TrimPrefix(e.Flag("zk"), "zk://"), "/")
	return cmp.Or(e.Flag("etcd_prefix"), path.Clean("/"+cmp.Or(zooKeeperPath, "marathon")))
}

// queryMembership returns whether the cluster of the member at an endpoint has a member on the host. clusterID is the
// hexadecimal ID of the cluster to which the host's data belongs, or "" if that is unknown.
func queryMembership(ctx context.Context, endpoint string, config *tls.Config, host, clusterID, prefix string) verdict {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), statusTimeout)
	defer cancel()

	client, err := election.NewClient([]string{endpoint}, config)
	if err != nil {
		return undecided
	}
	defer client.Close()

	record, err := store.New(client, store.Fence{}, store.Options{Prefix: prefix}).Generation(ctx)
	if err != nil || !record.IsInControl() {
		return undecided
	}

	// The member on this host in another cluster is a replacement, which has its own data.
	list, err := client.MemberList(ctx)
	if err != nil {
		return undecided
	}
	if clusterID != "" && clusterID != fmt.Sprintf("%x", list.Header.ClusterId) {
		return excluded
	}

	member, err := (&Cluster{Etcd: client}).Member(ctx, host)
	switch {
	case err != nil:
		return undecided
	case member == nil:
		return excluded
	}
	return included
}

// retireRemovedMachine stops and disables the server, the member and the Service of a machine that is no longer a member. The
// server could otherwise remain the leader, and the Service would keep exchanging users and settings with the cluster. If an
// operator has removed the machine, it returns errRemoved instead of stopping the Service.
func retireRemovedMachine(ctx context.Context, c *Cluster, m Machine) error {
	member, err := c.Member(ctx, m.Host)
	if err != nil || member != nil || !m.IsComplete {
		return err
	}

	// The response may have come from a machine that was recovered while it was cut off, so it needs a confirmation.
	removal := c.checkNotRemoved(ctx, m.Host)
	if removal != nil && !errors.Is(removal, errRemoved) {
		return removal
	}
	if removal == nil && !errors.Is(c.Layout.CheckMembership(ctx, m.Host), ErrNotMember) {
		return nil
	}

	if err := Systemctl(ctx, "disable", "--now", ServerUnit, EtcdUnit); err != nil {
		return err
	}
	if removal != nil {
		return removal
	}
	// This unit comes last, because stopping it terminates this process.
	return Systemctl(ctx, "disable", "--now", MachineUnit)
}

// retireSupersededMachine stops and disables the services of a machine that a recovery has left behind. The connection of
// retireRemovedMachine never reaches the recovered cluster.
func (s *Service) retireSupersededMachine(ctx context.Context, m Machine) error {
	if !m.IsComplete || !errors.Is(s.Layout.CheckMembership(ctx, m.Host), ErrNotMember) {
		return nil
	}

	own, err := s.Layout.Connect(ctx)
	if err == nil {
		defer own.Close()
		if errors.Is(own.checkNotRemoved(ctx, m.Host), errRemoved) {
			return nil // retireRemovedMachine also erases the machine.
		}
	}

	if err := Systemctl(ctx, "disable", "--now", ServerUnit, EtcdUnit); err != nil {
		return err
	}
	return Systemctl(ctx, "disable", "--now", MachineUnit)
}
