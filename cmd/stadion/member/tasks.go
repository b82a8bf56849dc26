package member

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"stadion/cmd/stadion/installation"
	"stadion/core/ctxtime"
)

const (
	syncInterval      = 2 * time.Second
	secretInterval    = 20 * time.Second
	defragmentTimeout = 10 * time.Minute
)

// startTasks runs the periodic work beside a running etcd member until ctx is canceled. It returns a function that waits for that
// work to stop.
func (m *member) startTasks(ctx context.Context, local *installation.Cluster) (wait func()) {
	var running sync.WaitGroup
	repeat := func(failure string, interval, timeout time.Duration, run func(context.Context) error) {
		running.Go(func() {
			for ctxtime.Sleep(ctx, interval) {
				runCtx, cancel := context.WithTimeout(ctx, timeout)
				err := run(runCtx)
				cancel()
				if ctx.Err() == nil {
					_ = m.report(failure, err)
					_ = m.report("cannot pass the problems to the server", m.problems.record(m.Layout, failure, err, time.Now()))
				}
			}
		})
	}

	repeat("cannot follow the cluster; retrying", syncInterval, 3*requestTimeout, func(ctx context.Context) error {
		return m.followCluster(ctx, local)
	})
	repeat("cannot update the certificate or the users; retrying", syncInterval, requestTimeout, func(context.Context) error {
		return errors.Join(m.Layout.RenewCertificate(m.Host, time.Now()), m.writeUsers())
	})
	repeat("cannot keep the Secret; retrying", secretInterval, requestTimeout, m.keepSecret)
	repeat("cannot defragment etcd; retrying", time.Minute, defragmentTimeout, func(ctx context.Context) error {
		return local.Defragment(ctx, m.Host)
	})
	return running.Wait
}

// followCluster promotes this pod's member if it is a learner, and then gives the server the current members.
func (m *member) followCluster(ctx context.Context, local *installation.Cluster) error {
	if m.Layout.HasEtcdData() {
		if err := m.recordMembership(); err != nil {
			return err
		}
	}

	status, err := local.Etcd.Status(ctx, m.machine().Endpoint().ClientURL())
	if err != nil {
		return fmt.Errorf("this member has not found a quorum since it started: %w", err)
	}
	if status.IsLearner {
		return m.promote(ctx, status.Header.MemberId)
	}
	if err := checkVoter(ctx, local); err != nil {
		return err
	}

	d, err := local.Directory(ctx)
	if err != nil {
		return err
	}
	if err := m.Layout.SaveDirectory(m.machine(), d); err != nil {
		return err
	}

	// A recovery compares backups with the member's data by the position that this adds to them.
	if err := local.EnableBackups(ctx); err != nil {
		return err
	}
	return local.SyncSecretsKey(ctx)
}

// promote makes a learner a voter. etcd rejects the request until the learner has caught up.
func (m *member) promote(ctx context.Context, id uint64) error {
	cluster, err := m.findQuorum(ctx)
	if err != nil {
		return err
	}
	defer cluster.Close()

	if _, err := cluster.Etcd.MemberPromote(ctx, id); err != nil {
		return fmt.Errorf("promote this member: %w", err)
	}
	m.Log.Info("joined the etcd cluster")
	return nil
}
