package installation

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"stadion/core/ctxtime"
	"stadion/core/dial"
	"stadion/core/envproxy"
)

// maxLearners is above etcd's default of one, so that an abandoned join does not block the next join.
const maxLearners = 8

// maxPeerSilence leaves etcd time to reconnect and to hold an election before the lease of Stadion's leader expires.
const maxPeerSilence = 4 * time.Second

// ErrNotMember means that this machine's etcd member cannot run until the machine joins the cluster again.
var ErrNotMember = errors.New("this machine is not a working member of the cluster")

var errMemberRemoved = fmt.Errorf(`%w, because it has been removed; add it again with "stadion setup --join"`, ErrNotMember)

// HasEtcdData reports whether the etcd member has been started before. A directory that cannot be read counts as data, so that
// callers do not replace it.
func (l Layout) HasEtcdData() bool {
	logs, err := l.etcdLogs()
	return err != nil || len(logs) > 0
}

// etcdLogs returns the paths of the member's write-ahead logs. A missing directory is not an error.
func (l Layout) etcdLogs() (logs []string, err error) {
	dir := l.Path(EtcdDir + "/member/wal")
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".wal" {
			logs = append(logs, filepath.Join(dir, entry.Name()))
		}
	}
	return logs, err
}

// checkEtcdData reports whether the member has data. It returns an error if the member cannot start with that directory.
func (l Layout) checkEtcdData(m Machine) (hasData bool, _ error) {
	logs, err := l.etcdLogs()
	switch {
	case errors.Is(err, fs.ErrPermission):
		return false, fmt.Errorf(`cannot read the data: %w; the user %s must own it, so run "sudo chown -R %[2]s: %s %s"`,
			err, ServerUser, EtcdDir, BackupDir)
	case err != nil:
		return false, fmt.Errorf("cannot read the data: %w", err)
	case len(logs) == 0 && m.IsComplete:
		// Starting would create a second, empty cluster, or bring back a member that has forgotten its votes.
		return false, fmt.Errorf(`%w, because the data in %s is missing; first check that its disk is mounted; if the data is lost, `+
			`run "sudo stadion setup replace %s" on another server, or recover the only server from a backup`,
			ErrNotMember, EtcdDir, m.Host)
	}
	return len(logs) > 0, nil
}

// EtcdConfig returns the configuration of this machine's etcd member. With an empty data directory, it would create a new
// cluster.
func EtcdConfig(l Layout, m Machine) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Name = m.Host
	cfg.Dir = l.Path(EtcdDir)

	listened := m.Endpoint()
	if !net.ParseIP(m.Host).IsLoopback() { // No other machine can use a member with a loopback address.
		listened.Host = "0.0.0.0"
	}
	cfg.ListenClientUrls = httpsURLs(listened.ClientAddress())
	cfg.ListenPeerUrls = httpsURLs(listened.PeerAddress())
	cfg.AdvertiseClientUrls = httpsURLs(m.Endpoint().ClientAddress())
	cfg.AdvertisePeerUrls = httpsURLs(m.Endpoint().PeerAddress())
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.InitialClusterToken = rand.Text()

	cfg.MaxLearners = maxLearners
	cfg.EnableGRPCGateway = false
	cfg.LogLevel = "warn"

	cfg.TlsMinVersion = "TLS1.3"
	cfg.ClientTLSInfo.MinVersion = tls.VersionTLS13
	cfg.ClientTLSInfo.CertFile = l.Path(CertificateFile)
	cfg.ClientTLSInfo.KeyFile = l.Path(CertificateFile)
	cfg.ClientTLSInfo.TrustedCAFile = l.Path(CAFile)
	cfg.ClientTLSInfo.ClientCertAuth = true
	cfg.PeerTLSInfo = cfg.ClientTLSInfo
	// A machine with several addresses can connect from one that its certificate does not name. Comparing them would add
	// no protection, because only the members have certificates of this CA.
	cfg.PeerTLSInfo.SkipClientSANVerify = true
	return cfg
}

// RunEtcdMember runs this machine's etcd member until ctx is canceled. The error matches ErrNotMember if the member has
// lost its data, has been removed from the cluster, or has been left behind by a recovery.
func RunEtcdMember(ctx context.Context, l Layout) error {
	envproxy.Exempt("*") // The transport between etcd's members has no option for this.
	m, err := l.Machine()
	if err != nil {
		return err
	}

	err = l.CheckMembership(ctx, m.Host)
	if errors.Is(err, ErrNotMember) {
		return err
	}

	hasData, err := l.checkEtcdData(m)
	if err != nil {
		return err
	}

	var existing []Member
	if !hasData && !m.IsFounder {
		existing, err = membersToJoin(ctx, l, m.Host)
		if err != nil {
			return err
		}
	}
	return ServeEtcd(ctx, l, m, existing)
}

// ServeEtcd runs an etcd member until ctx is canceled, and returns the errors of RunEtcdMember. A member without data joins the
// existing members, which must include it, or creates a new cluster if there are none.
func ServeEtcd(ctx context.Context, l Layout, m Machine, existing []Member) error {
	cfg := EtcdConfig(l, m)
	if len(existing) > 0 {
		var pairs []string
		for _, member := range existing {
			pairs = append(pairs, member.Host+"="+member.PeerURL())
		}
		cfg.ClusterState = embed.ClusterStateFlagExisting
		cfg.InitialCluster = strings.Join(pairs, ",")
	}

	log, err := newEtcdLogger()
	if err != nil {
		return err
	}
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(log)
	member, err := startMember(cfg)
	if err != nil {
		return fmt.Errorf("start etcd: %w", err)
	}
	defer stopMember(member)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go limitPeerSilence(ctx, member, log)

	return superviseMember(ctx, l, m.Host, member)
}

// startMember starts a member that rejects requests once it is stopping. After a removal or stopMember, etcd closes its database
// before its ports. A request for its status would then crash the process.
func startMember(cfg *embed.Config) (*embed.Etcd, error) {
	var started atomic.Pointer[embed.Etcd]
	isRejecting := func() bool {
		member := started.Load()
		return member != nil && isStopping(member)
	}

	guardRequest := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if isRejecting() {
			return nil, rpctypes.ErrGRPCStopped
		}
		return handle(ctx, request)
	}
	guardStream := func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		if isRejecting() {
			return rpctypes.ErrGRPCStopped
		}
		return handle(server, stream)
	}
	cfg.GRPCAdditionalServerOptions = []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(guardRequest),
		grpc.ChainStreamInterceptor(guardStream),
	}

	member, err := embed.StartEtcd(cfg)
	started.Store(member)
	return member, err
}

func isStopping(member *embed.Etcd) bool {
	select {
	case <-member.Server.StoppingNotify():
		return true
	default:
		return false
	}
}

// limitPeerSilence makes dead connections to other members fail, so that etcd opens new ones. It runs until ctx is canceled.
//
// etcd 3.7 intends a read timeout for these connections, but sets it in http.Transport.Dial, which its own DialContext overrides.
// A member would therefore wait for almost three minutes on a stream that a firewall has forgotten.
func limitPeerSilence(ctx context.Context, member *embed.Etcd, log *zap.Logger) {
	hasFailed := false
	for {
		var err error
		for _, port := range peerPortsOf(member) {
			err = errors.Join(err, dial.LimitSilenceOfPort(port, maxPeerSilence))
		}
		if err != nil && !hasFailed {
			log.Warn("cannot set the timeout of the connections to other members; retrying", zap.Error(err))
		}
		hasFailed = err != nil

		if !ctxtime.Sleep(ctx, maxPeerSilence/4) {
			return
		}
	}
}

// peerPortsOf returns the distinct peer ports in the cluster of a member.
func peerPortsOf(member *embed.Etcd) (ports []int) {
	for _, peer := range member.Server.Cluster().Members() {
		e, err := parsePeerURL(peer.PeerURLs[0])
		if err == nil && !slices.Contains(ports, e.PeerPort()) {
			ports = append(ports, e.PeerPort())
		}
	}
	return ports
}

// stopMember stops a member and closes its files. Its ports are released within a few seconds.
func stopMember(member *embed.Etcd) {
	select {
	case <-member.Server.ReadyNotify():
		member.Server.Stop() // This hands over etcd's leadership.
	default:
		member.Server.HardStop()
	}

	// Close waits for the watches of a machine that has vanished, which must not delay the exit of the process.
	go member.Close()
}

// superviseMember waits until ctx is canceled, the member fails, or the machine on host is no longer part of the cluster.
func superviseMember(ctx context.Context, l Layout, host string, member *embed.Etcd) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-member.Err():
			if isStopping(member) { // A member that was removed while it was down stops before it serves.
				return errMemberRemoved
			}
			return fmt.Errorf("serve etcd: %w", err)
		case <-member.Server.StopNotify():
			// etcd stops by itself only after its removal. It exits the process on any other fatal error.
			return errMemberRemoved
		case <-time.After(membershipInterval):
			// The recovery may have happened while the network was partitioned. An unreadable file must not stop the member.
			err := l.CheckMembership(ctx, host)
			if errors.Is(err, ErrNotMember) {
				return err
			}
		}
	}
}

// membersToJoin returns the members of the cluster that has admitted the machine on host. The list is read at each start,
// because etcd rejects a list that another join has outdated.
func membersToJoin(ctx context.Context, l Layout, host string) ([]Member, error) {
	cluster, err := l.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer cluster.Close()

	members, err := cluster.Members(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(members, func(m Member) bool { return m.Host == host }) {
		return nil, fmt.Errorf(`%w; run "stadion setup --join" again`, ErrNotMember)
	}
	return members, nil
}
