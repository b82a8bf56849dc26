package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/polling"
)

// join holds a token that the cluster has accepted in a check.
type join struct {
	token   installation.Token
	request installation.JoinRequest
	cluster installation.JoinResponse
}

// joinCall is a method of installation.JoinClient.
type joinCall func(installation.JoinClient, context.Context, installation.JoinRequest) (installation.JoinResponse, error)

// send returns the response of the first server in the token that accepts the request. An agent may be booting unattended, so it
// retries temporary failures for agentJoinTimeout.
func (j *join) send(ctx context.Context, call joinCall) (installation.JoinResponse, error) {
	for deadline := time.Now().Add(agentJoinTimeout); ; time.Sleep(agentJoinInterval) {
		var failures []error
		for _, host := range j.token.Hosts {
			response, err := call(installation.NewJoinClient(host, j.token.Pin), ctx, j.request)
			if err == nil {
				return response, nil
			}
			failures = append(failures, err)
		}

		shouldRetry := j.request.IsAgent && slices.ContainsFunc(failures, installation.IsTemporary)
		if !shouldRetry || ctx.Err() != nil || time.Now().After(deadline) {
			return installation.JoinResponse{}, j.explainFailures(failures)
		}
	}
}

// explainFailures returns one error for the failed requests to all servers in the token. If no server has responded to an agent,
// the error suggests a new token. The token for agents stays in launch templates, so all its servers may have been replaced.
func (j *join) explainFailures(failures []error) error {
	hasResponded := func(err error) bool {
		_, isNetworkError := errors.AsType[*net.OpError](err)
		return !isNetworkError
	}

	err := errors.Join(failures...)
	if !j.request.IsAgent || slices.ContainsFunc(failures, hasResponded) {
		return err
	}
	return fmt.Errorf("no server in the token responds; if they have been replaced, run \"sudo stadion setup\" on a current server, "+
		"and put its command for agents into your launch templates:\n%w", err)
}

// report sends a report for a machine that is not a server, and returns the current servers.
func (r *run) report(ctx context.Context) (installation.Directory, error) {
	return r.Layout.ReportGateway(ctx, installation.Record{Host: r.machine.Host, Version: r.Version, ReportedAt: time.Now()})
}

// prepareJoin presents the token to the cluster, and sets r.join if this machine has to join. If the cluster has removed this
// server, it also marks the machine as incomplete and its data as stale.
func (r *run) prepareJoin(ctx context.Context) error {
	token, err := installation.ParseToken(r.Token)
	if err != nil {
		return err
	}

	hasCA := r.Layout.Has(installation.CAFile)
	if hasCA {
		pin, err := r.Layout.Pin()
		if err != nil {
			return err
		}
		if pin != token.Pin {
			return errors.New("this machine belongs to a cluster whose CA does not match the join token; " + startOver)
		}
	}

	j := &join{
		token: token,
		request: installation.JoinRequest{
			TokenSecret:      token.Secret,
			MachineSecret:    r.secret,
			Host:             r.machine.Host,
			IsServer:         r.machine.IsServer,
			EtcdPort:         r.machine.EtcdPort,
			IsAgent:          r.machine.IsAgentOnly,
			AgentCredentials: r.Layout.AgentCredentials(),
		},
	}

	// The cluster tests its connection to this port. If the port is taken, checkPorts decides whether that is a problem.
	listener, err := net.Listen("tcp", r.etcdListener().PeerAddress())
	if err == nil {
		defer listener.Close()
	}

	j.cluster, err = j.send(ctx, installation.JoinClient.Check)
	isNewAgent := r.machine.IsAgentOnly && !r.machine.IsComplete
	mayHaveJoined := hasCA && !r.hasStaleData && !isNewAgent
	if err != nil && mayHaveJoined && r.Layout.Has(installation.MachineFile) {
		fmt.Fprintf(r.Out, "Continuing without the token, because this machine has joined before. The token was not accepted: %v\n", err)
		return nil
	}
	if err != nil {
		return err
	}

	if j.cluster.IsMember && (r.hasStaleData || !r.Layout.HasEtcdData()) {
		return fmt.Errorf("the cluster already has a server at %s; set --hostname to the address of this machine, or remove "+
			"the old machine from the cluster first", r.machine.Host)
	}
	if j.cluster.IsMember && r.machine.IsComplete {
		return nil
	}

	if r.machine.IsServer && r.machine.IsComplete {
		// The machine has been removed, or the cluster has been recovered without it.
		r.hasStaleData = true
		r.machine.IsComplete = false
		r.machine.IsFounder = false
	}
	r.join = j
	return nil
}

func (r *run) claimToken(ctx context.Context) error {
	response, err := r.join.send(ctx, installation.JoinClient.Claim)
	if err != nil {
		return err
	}

	if r.machine.IsServer {
		err = errors.Join(r.Layout.Write(installation.CAKeyFile, response.CAKey, installation.RootOnly),
			r.Layout.Write(installation.BackupKeyFile, response.BackupKey, installation.RootOnly))
		if err != nil {
			return err
		}
	}

	if r.machine.IsAgentOnly {
		if err := r.saveAgentCredentials(ctx, response.AgentCredentials); err != nil {
			return err
		}
	}

	if err := r.Layout.SaveDirectory(r.machine, response.Directory); err != nil {
		return err
	}
	// The CA comes last, because it tells the next run that the claim is complete.
	return r.Layout.Write(installation.CAFile, response.CA, installation.Public)
}

func (r *run) connect(ctx context.Context) error {
	if r.cluster != nil {
		return nil
	}
	var err error
	r.cluster, err = r.Layout.Connect(ctx)
	return err
}

// addLearner adds this machine as a learner without data. It replaces the learner of an earlier run, whose data may be
// incomplete. A member that has already been promoted is kept.
func (r *run) addLearner(ctx context.Context) error {
	if err := r.connect(ctx); err != nil {
		return err
	}

	member, err := r.cluster.Member(ctx, r.machine.Host)
	if err != nil {
		return err
	}
	if member != nil && !member.IsLearner {
		return nil
	}
	if member != nil {
		if err := r.cluster.RemoveLearner(ctx, *member); err != nil {
			return err
		}
	}

	if err := installation.Systemctl(ctx, "stop", installation.EtcdUnit); err != nil {
		return err
	}
	if err := os.RemoveAll(r.Layout.Path(installation.EtcdDir)); err != nil {
		return err
	}
	if err := r.makeDirectories(); err != nil {
		return err
	}

	// etcd rejects the change until its members have been connected for five seconds, such as just after another join. It also
	// derives the ID from the URL and the current second, and reports the ID of a learner that was just removed as not found.
	const patience = 30 * time.Second
	pacer := polling.NewPacer()
	for deadline := time.Now().Add(patience); ; pacer.Pause(ctx, 1) {
		_, err = r.cluster.Etcd.MemberAddAsLearner(ctx, []string{r.machine.Endpoint().PeerURL()})
		if err == nil {
			return nil
		}
		isTemporary := errors.Is(err, rpctypes.ErrUnhealthy) || errors.Is(err, rpctypes.ErrMemberNotFound)
		if !isTemporary || time.Now().After(deadline) {
			return fmt.Errorf(`add the etcd member: %w; check the cluster with "stadion cluster", and remove dead machines first`, err)
		}
	}
}

// promoteLearner makes this machine's member a voter. etcd rejects the promotion until the member has caught up.
func (r *run) promoteLearner(ctx context.Context) error {
	return await(ctx, r.Layout, installation.EtcdUnit, func(ctx context.Context) error {
		member, err := r.cluster.Member(ctx, r.machine.Host)
		switch {
		case err != nil:
			return err
		case member == nil:
			return installation.ErrNotMember
		case !member.IsLearner:
			return nil
		}

		// etcd would also promote a learner that has caught up and then died, which could cost the quorum.
		if err := r.checkLocalMember(ctx); err != nil {
			return err
		}
		_, err = r.cluster.Etcd.MemberPromote(ctx, member.ID)
		return err
	})
}

// checkLocalMember returns an error unless this machine's member serves clients.
func (r *run) checkLocalMember(ctx context.Context) error {
	if err := dial(ctx, r.machine.Endpoint().ClientAddress()); err != nil {
		return err
	}
	_, err := r.cluster.Etcd.Status(ctx, r.machine.Endpoint().ClientURL())
	return err
}

// withdrawLearner undoes a failed join, unless the member has already been promoted.
func (r *run) withdrawLearner(ctx context.Context) error {
	if r.cluster == nil || r.machine.IsComplete {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	member, err := r.cluster.Member(ctx, r.machine.Host)
	if err != nil || member == nil || !member.IsLearner {
		return err
	}

	// etcd stops last, because a promotion that is still in flight would make it a voter.
	others := []string{"disable", "--now", installation.MachineUnit, installation.ServerUnit}
	if r.machine.HasGateway {
		others = append(others, installation.GatewayUnit)
	}
	stopErr := installation.Systemctl(ctx, others...)

	if err := r.cluster.RemoveLearner(ctx, *member); err != nil {
		return errors.Join(stopErr, err)
	}
	fmt.Fprintln(r.Out, "Removed the learner. The cluster is as it was before.")
	return errors.Join(stopErr, installation.Systemctl(ctx, "disable", "--now", installation.EtcdUnit))
}
