package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"stadion/core/ctxtime"
	"stadion/leader/election"
)

// RemoveMachine removes a machine's etcd member, its join token, its record and the user of its gateway. It returns an error
// if the host is unknown or the remaining members would have no quorum. It retries until ctx expires.
//
// It revokes an agent's credentials even for an unknown host, because a recovered cluster lacks the joins since its backup.
func (c *Cluster) RemoveMachine(ctx context.Context, host string) error {
	records, err := c.Records(ctx)
	if err != nil {
		return err
	}
	isAgent, err := c.hasAgent(ctx, host)
	if err != nil {
		return err
	}
	isKnown := isAgent || slices.ContainsFunc(records, func(r Record) bool { return r.Host == host })

	for {
		members, err := election.ReadMembers(ctx, c.Etcd, statusTimeout)
		if err != nil {
			return err
		}

		n := slices.IndexFunc(members, func(m election.Member) bool { return m.Name == host })
		if n < 0 && !isKnown {
			if err := c.revokeAgent(ctx, host, true); err != nil {
				return err
			}
			return fmt.Errorf(`the cluster has no machine %q; "stadion cluster" lists the machines; if a departed agent had exactly `+
				"this name, it is now locked out", host)
		}
		if n < 0 {
			if err := errors.Join(c.revokeTokens(ctx, host), c.setRemoved(ctx, host, true)); err != nil {
				return err
			}
			return c.Forget(ctx, host)
		}

		isKnown = true
		err = checkRemainingQuorum(slices.Delete(slices.Clone(members), n, n+1))
		if err != nil {
			return fmt.Errorf("cannot remove %s: %w", host, err)
		}
		if err := c.setRemoved(ctx, host, true); err != nil {
			return err
		}

		// etcd rejects the change just after a member has connected, and the removed member may exit before it responds.
		// The next round therefore checks the outcome.
		_, err = c.Etcd.MemberRemove(ctx, members[n].ID)
		if !ctxtime.Sleep(ctx, syncInterval) {
			if err == nil {
				err = ctx.Err()
			}
			return fmt.Errorf("remove the etcd member on %s: %w; run the command again", host, err)
		}
	}
}

// ForgetLostServers calls Forget for the servers that a recovery has left behind, which are all except the survivor.
// The hosts name further servers, whose records may be lost. Machines that run only a gateway keep their access.
func (c *Cluster) ForgetLostServers(ctx context.Context, survivor string, hosts []string) error {
	records, err := c.Records(ctx)
	if err != nil {
		return err
	}

	wasServer := map[string]bool{}
	for _, host := range hosts {
		wasServer[host] = true
	}
	for _, r := range records {
		wasServer[r.Host] = r.IsServer
	}

	for host, isLost := range wasServer {
		if !isLost || host == survivor {
			continue
		}
		if err := c.Forget(ctx, host); err != nil {
			return err
		}
	}
	return nil
}

func checkRemainingQuorum(remaining []election.Member) error {
	if election.HasQuorum(remaining) {
		return nil
	}

	var down []string
	for _, m := range election.Voters(remaining) {
		if !m.IsHealthy() {
			down = append(down, m.Name)
		}
	}
	return fmt.Errorf("the remaining machines would have no quorum; first start or remove %s", strings.Join(down, " and "))
}
