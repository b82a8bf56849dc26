package installation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/leader/election"
)

const (
	// renewalMargin is the remaining lifetime at which a certificate is renewed.
	renewalMargin = CertificateLifetime / 3
	// minReclaimableBytes is the free space in a database file that justifies pausing its member.
	minReclaimableBytes = 100 << 20
	defragmentTimeout   = 10 * time.Minute
	statusTimeout       = 3 * time.Second
)

// RenewCertificate issues a new certificate if the current one is missing, lacks a name, is not valid at the time now, or
// has less than a third of its lifetime left. It needs no other machine, so it also works after an expiry.
func (l Layout) RenewCertificate(host string, now time.Time) error {
	pair, err := l.Certificate()
	if err != nil || !l.HasCurrentCertificate(host) {
		return l.IssueCertificate(host, now)
	}

	if now.After(pair.Leaf.NotBefore) && pair.Leaf.NotAfter.Sub(now) > renewalMargin {
		return nil
	}
	return l.IssueCertificate(host, now)
}

// Defragment shrinks at most one member's database file. It acts only if the member on host is etcd's leader and all
// members are healthy, so that members are paused one at a time. Unlike a lock, that also works while etcd is full. Once
// no member is left to shrink, Defragment lets a full etcd accept writes again.
func (c *Cluster) Defragment(ctx context.Context, host string) error {
	members, err := election.ReadMembers(ctx, c.Etcd, statusTimeout)
	if err != nil {
		return err
	}
	own := slices.IndexFunc(members, func(m election.Member) bool { return m.Name == host && m.IsLeader() })
	if own < 0 || slices.ContainsFunc(members, func(m election.Member) bool { return !m.IsHealthy() || m.IsLearner }) {
		return nil
	}

	alarms, err := c.Etcd.AlarmList(ctx)
	if err != nil {
		return fmt.Errorf("list the alarms: %w", err)
	}
	full := slices.DeleteFunc(alarms.Alarms, func(a *etcdserverpb.AlarmMember) bool { return a.Alarm != etcdserverpb.AlarmType_NOSPACE })
	if len(full) > 0 {
		// The server does not compact a full etcd. An error usually means that the revision is already compacted.
		_, _ = c.Etcd.Compact(ctx, members[own].Status.Header.Revision, clientv3.WithCompactPhysical())
	}

	// A member updates its free space only when it writes, so the free space of a full member is not known.
	shouldShrink := func(m election.Member) bool {
		if isFragmented(m.Status) {
			return true
		}
		return len(full) > 0 && isNearlyFull(m.Status)
	}
	for _, m := range members {
		if !m.IsLeader() && shouldShrink(m) {
			return c.defragmentMember(ctx, m)
		}
	}

	if shouldShrink(members[own]) {
		if len(members) == 1 {
			return c.defragmentMember(ctx, members[own])
		}
		// A paused leader would pause the whole cluster. The next leader defragments this member.
		return c.moveLeader(ctx, members[own], members[(own+1)%len(members)])
	}

	for _, alarm := range full {
		if _, err := c.Etcd.AlarmDisarm(ctx, (*clientv3.AlarmMember)(alarm)); err != nil {
			return fmt.Errorf("disarm the NOSPACE alarm: %w", err)
		}
	}
	return nil
}

func isNearlyFull(s *clientv3.StatusResponse) bool { return s.DbSize > s.DbSizeQuota/10*9 }

// isFragmented reports whether half of a large database file is free, or a tenth of a file that approaches the quota.
func isFragmented(s *clientv3.StatusResponse) bool {
	free := s.DbSize - s.DbSizeInUse
	isMostlyFree := free > minReclaimableBytes && free > s.DbSize/2
	canRelieveQuota := s.DbSize > s.DbSizeQuota/10*8 && free > s.DbSize/10
	return isMostlyFree || canRelieveQuota
}

func (c *Cluster) defragmentMember(ctx context.Context, m election.Member) error {
	config, err := c.Layout.ClientTLS()
	if err != nil {
		return err
	}

	// A member serves no reads while it is defragmented, so c.Etcd would disconnect from it.
	client, err := election.NewClient([]string{m.Endpoint}, config)
	if err != nil {
		return err
	}
	defer client.Close()

	if _, err := client.Defragment(ctx, m.Endpoint); err != nil {
		return fmt.Errorf("%s: %w; check that its disk has room for a copy of the database", m.Name, err)
	}
	return nil
}

func (c *Cluster) moveLeader(ctx context.Context, from, to election.Member) error {
	// Only the current leader accepts the request.
	connection, err := c.Etcd.Dial(from.Endpoint)
	if err != nil {
		return err
	}
	defer connection.Close()

	_, err = etcdserverpb.NewMaintenanceClient(connection).MoveLeader(ctx, &etcdserverpb.MoveLeaderRequest{TargetID: to.ID})
	if err != nil {
		return fmt.Errorf("move etcd's leadership to %s: %w", to.Name, err)
	}
	return nil
}
