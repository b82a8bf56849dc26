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
// It queries each server separately, because two clusters may exist. For example, A is cut off from B and C, and an operator
// recovers the cluster on A. B and C still form a quorum, and would confirm each other's membership forever. A cluster therefore
// counts only while it controls its engine. B stays a member until its own leader finds A's higher generation and gives up that
// control. Then only A's verdict counts, and B stops.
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

	// A cluster that is in control and has this member outranks one that does not have it.
	if slices.Contains(verdicts, included) {
		return nil
	}
	if n := slices.Index(verdicts, excluded); n >= 0 {
		return fmt.Errorf(`%w, because the cluster at %s has removed it or has been recovered without it; %s, and run that `+
			"command on this machine", ErrNotMember, endpoints[n], NewTokenAdvice)
	}
	return nil
}

// isExcluded reports whether CheckMembership has found that the host is no longer a member. A failed check proves nothing.
func (l Layout) isExcluded(ctx context.Context, host string) bool {
	return errors.Is(l.CheckMembership(ctx, host), ErrNotMember)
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

	// A pod that is still joining has stored no other members. It queries its peers instead, or it would miss a recovery that
	// happens before it becomes a voter.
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
	config, err := l.ClientTLS()
	if err != nil {
		return err
	}
	settings, err := l.ServerSettings()
	if err != nil {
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
	included                 // the cluster controls an engine, and has a member on the machine
	excluded                 // the cluster controls an engine without this machine's member
)

// EtcdPrefix returns the prefix below which a server with these settings stores its state.
func (e Environment) EtcdPrefix() string {
	return cmp.Or(e.Flag("etcd_prefix"), DefaultEtcdPrefix(e.Flag("zk")))
}

// DefaultEtcdPrefix returns the prefix of a server without --etcd_prefix, given its --zk or "". It is the path of that URL, so that two
// Marathons that shared a ZooKeeper can share an etcd.
func DefaultEtcdPrefix(zooKeeperURL string) string {
	_, zooKeeperPath, _ := strings.Cut(strings.TrimPrefix(zooKeeperURL, "zk://"), "/")
	return path.Clean("/" + cmp.Or(zooKeeperPath, store.DefaultPrefix))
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

	list, err := client.MemberList(ctx)
	if err != nil {
		return undecided
	}

	// If another cluster has a member on this host, that member is a replacement with its own data, and not this machine.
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
	if err != nil {
		return err
	}
	if member != nil || !m.IsComplete { // A machine whose setup is incomplete may not have joined yet.
		return nil
	}

	// After an operator's removal, the Service keeps running, because it still has to erase the machine.
	err = c.checkNotRemoved(ctx, m.Host)
	if errors.Is(err, errRemoved) {
		return cmp.Or(disableServer(ctx), err)
	}
	if err != nil {
		return err
	}

	// One response is not enough. If A was recovered alone while it was cut off, its list lacks B, although B and C are in control.
	if !c.Layout.isExcluded(ctx, m.Host) {
		return nil
	}
	return disableMachine(ctx)
}

// retireSupersededMachine stops and disables the services of a machine that a recovery has left behind. The connection of
// retireRemovedMachine never reaches the recovered cluster.
func (s *Service) retireSupersededMachine(ctx context.Context, m Machine) error {
	if !m.IsComplete || !s.Layout.isExcluded(ctx, m.Host) {
		return nil
	}
	if s.wasRemoved(ctx, m.Host) {
		return nil // retireRemovedMachine handles this machine, and lets the Service erase it.
	}
	return disableMachine(ctx)
}

// wasRemoved reports whether this machine's own cluster confirms that an operator has removed the host.
func (s *Service) wasRemoved(ctx context.Context, host string) bool {
	own, err := s.Layout.Connect(ctx)
	if err != nil {
		return false
	}
	defer own.Close()

	return errors.Is(own.checkNotRemoved(ctx, host), errRemoved)
}

// disableServer stops and disables the server and the etcd member.
func disableServer(ctx context.Context) error {
	return Systemctl(ctx, "disable", "--now", ServerUnit, EtcdUnit)
}

// disableMachine is like disableServer, and then stops the Service, which terminates this process.
func disableMachine(ctx context.Context) error {
	if err := disableServer(ctx); err != nil {
		return err
	}
	return Systemctl(ctx, "disable", "--now", MachineUnit)
}
