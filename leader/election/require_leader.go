package election

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"stadion/core/ctxtime"
)

// The client sends requests to all etcd members in turn. A member that is cut off from its peers still accepts
// connections, and would hold every request until the request times out. All requests therefore require the member to
// have a Raft leader. A member without one rejects a request before processing it, so even a write can safely be
// retried on the next member.

const (
	// noLeaderBurst is the number of attempts that are made without a pause. In a cluster of up to seven members, at
	// most three can be cut off while the others still have a quorum. Four attempts therefore reach a working member.
	noLeaderBurst = 4
	// noLeaderRetryDelay is the pause after a whole burst has failed, which happens while etcd elects a leader or has
	// no quorum.
	noLeaderRetryDelay = 50 * time.Millisecond
)

type withoutQuorumKey struct{}

// WithoutQuorum returns a context whose requests may be served by a member that has no Raft leader. The responses may
// be outdated, so use it only for diagnosis.
func WithoutQuorum(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutQuorumKey{}, true)
}

func isNoLeader(err error) bool { return errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) }

// retryOnNoLeader retries a request for as long as it reaches etcd members that have no Raft leader. When ctx is
// done, it returns the last error.
func retryOnNoLeader(ctx context.Context, request func() error) error {
	for attempt := 1; ; attempt++ {
		err := request()
		if !isNoLeader(err) {
			return err
		}

		if attempt%noLeaderBurst == 0 {
			if !ctxtime.Sleep(ctx, noLeaderRetryDelay) {
				return err
			}
		}
	}
}

// requireLeaderUnary is a gRPC interceptor that retries a request until it reaches an etcd member with a Raft leader.
func requireLeaderUnary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if ctx.Value(withoutQuorumKey{}) != nil {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	ctx = clientv3.WithRequireLeader(ctx)
	return retryOnNoLeader(ctx, func() error { return invoke(ctx, method, req, reply, cc, opts...) })
}

// requireLeaderStream is a gRPC interceptor that asks the etcd member to close the stream if the member has no Raft
// leader. The interceptor cannot retry, because the error appears only at the next receive on the stream. The code that
// opened the stream has to retry instead.
func requireLeaderStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(clientv3.WithRequireLeader(ctx), desc, cc, method, opts...)
}
