package election

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"stadion/core/periodic"
)

// The client sends requests to all of its endpoints in turn. A member that is frozen, has lost power, or hears the Raft leader
// without being able to respond would hold its share of the requests until they time out. The monitor therefore reads from every
// member, and removes a member that lags behind the others from the client's endpoints.

const (
	monitorInterval = 500 * time.Millisecond // pause between two rounds of reads
	monitorTimeout  = 3 * time.Second        // for the first response of a round; covers an election in etcd
	// maxMemberLag is how long after the fastest member another member may respond. The limit is relative, so neither a slow
	// network nor a stall of this process excludes a member.
	maxMemberLag = time.Second
	// exclusionTime is how long a member must not have lagged before it is used again.
	exclusionTime = 10 * time.Second
)

// memberMonitor keeps the endpoints of a client equal to the configured members that work.
type memberMonitor struct {
	config  EtcdConfig
	file    string                      // path of the endpoints file, or ""
	members map[string]*monitoredMember // by endpoint; used only by run

	mu    sync.Mutex
	conns map[string][]*net.TCPConn // the client's connections by host:port; some may be closed
}

type monitoredMember struct {
	reader       *clientv3.Client // connected only to this member
	hasResponded bool             // in the latest round
	laggedAt     time.Time        // zero if the member has recovered or has never lagged
}

func newMemberMonitor(config EtcdConfig, file string) *memberMonitor {
	return &memberMonitor{config: config, file: file, members: map[string]*monitoredMember{}, conns: map[string][]*net.TCPConn{}}
}

// dial opens a connection for the client and remembers it. The connection is not wrapped, because gRPC sets a timeout for
// unacknowledged data only on a *net.TCPConn.
func (m *memberMonitor) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := m.dialMember(ctx, address)
	if tcp, isTCP := conn.(*net.TCPConn); isTCP {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.conns[address] = append(slices.DeleteFunc(m.conns[address], isClosed), tcp)
	}
	return conn, err
}

func (m *memberMonitor) dialMember(ctx context.Context, address string) (net.Conn, error) {
	return dialOwnCluster(ctx, m.file, address, m.config.TLS)
}

func isClosed(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// disconnect closes the client's connections to a member. The client then moves its reads, watches and leases to other members.
// A write in progress fails with an unknown outcome, as it would at its timeout.
func (m *memberMonitor) disconnect(endpoint string) {
	address := endpoint
	if _, rest, hasScheme := strings.Cut(endpoint, "://"); hasScheme {
		address, _, _ = strings.Cut(rest, "/")
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, conn := range m.conns[address] {
		_ = conn.Close() // It may be closed already.
	}
	delete(m.conns, address)
}

// run updates the endpoints of the client until the client is closed. It keeps the configured members while the endpoints file
// is missing or empty.
func (m *memberMonitor) run(c *clientv3.Client) {
	defer m.setMembers(nil)

	configured := m.config.Endpoints
	for periodic.Sleep(c.Ctx(), monitorInterval) {
		if listed, err := readEndpoints(m.file); err == nil {
			configured = listed
		}

		usable := configured
		if len(configured) > 1 {
			m.setMembers(configured)
			m.readFromMembers(c.Ctx())
			usable = m.selectUsable(configured)
		}

		previous := c.Endpoints()
		if slices.Equal(usable, previous) {
			continue
		}
		c.SetEndpoints(usable...)
		for _, endpoint := range previous {
			if slices.Contains(configured, endpoint) && !slices.Contains(usable, endpoint) {
				m.disconnect(endpoint)
			}
		}
	}
}

// setMembers starts to monitor the given endpoints, and stops monitoring all others.
func (m *memberMonitor) setMembers(endpoints []string) {
	for endpoint, member := range m.members {
		if !slices.Contains(endpoints, endpoint) {
			_ = member.reader.Close()
			delete(m.members, endpoint)
		}
	}

	for _, endpoint := range endpoints {
		if m.members[endpoint] != nil {
			continue
		}

		if reader, err := m.config.newMemberClient(endpoint, grpc.WithContextDialer(m.dialMember)); err == nil {
			m.members[endpoint] = &monitoredMember{reader: reader}
		}
	}
}

// readFromMembers runs one round of reads and records the results.
func (m *memberMonitor) readFromMembers(ctx context.Context) {
	ctx, cancel := context.WithCancel(WithoutQuorum(ctx))
	defer cancel()
	deadline := time.AfterFunc(monitorTimeout, cancel)
	defer deadline.Stop()

	var firstResponse sync.Once
	var hasAnyResponded bool
	var mu sync.Mutex
	var silent []*monitoredMember
	var reads sync.WaitGroup
	for _, member := range m.members {
		reads.Go(func() {
			// gRPC itself avoids a member to which it has no connection.
			wasConnected := member.reader.ActiveConnection().GetState() == connectivity.Ready
			member.hasResponded = member.read(ctx)

			if member.hasResponded {
				firstResponse.Do(func() {
					hasAnyResponded = true
					deadline.Reset(maxMemberLag)
				})
			} else if wasConnected && ctx.Err() != nil {
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, member)
			}
		})
	}
	reads.Wait()

	if !hasAnyResponded {
		return
	}
	for _, member := range silent {
		member.laggedAt = time.Now()
	}
	for _, member := range m.members {
		if member.hasResponded && time.Since(member.laggedAt) > exclusionTime {
			member.laggedAt = time.Time{}
		}
	}
}

// read reports whether the member completes a linearizable read, for which it must reach the Raft leader and apply the log.
func (m *monitoredMember) read(ctx context.Context) bool {
	_, err := pb.NewKVClient(m.reader.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("/"), CountOnly: true})

	// The read has no credentials, but a member checks those only after it has done the rest.
	code := status.Code(err)
	return code == codes.OK || code == codes.PermissionDenied || code == codes.InvalidArgument
}

// selectUsable returns the endpoints that the client should use. If no member responds, it returns all of them, because any
// member may still serve a diagnosis.
func (m *memberMonitor) selectUsable(configured []string) []string {
	var steady, responding []string
	hasSteadyResponded := false
	for _, endpoint := range configured {
		member := m.members[endpoint]
		if member == nil { // The endpoint is invalid.
			continue
		}

		if member.hasResponded {
			responding = append(responding, endpoint)
		}
		if member.laggedAt.IsZero() {
			steady = append(steady, endpoint)
			hasSteadyResponded = hasSteadyResponded || member.hasResponded
		}
	}

	switch {
	case hasSteadyResponded:
		return steady
	case len(responding) > 0:
		return responding
	}
	return configured
}
