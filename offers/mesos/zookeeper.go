package mesos

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	"go.uber.org/zap"

	"stadion/core/zksession"
)

// ZooKeeper is the part of a ZooKeeper session that the driver needs. *zk.Conn implements it.
type ZooKeeper interface {
	ChildrenW(path string) ([]string, *zk.Stat, <-chan zk.Event, error)
	Get(path string) ([]byte, *zk.Stat, error)
	Close()
}

// openZooKeeper opens a session without waiting for the connection.
func openZooKeeper(servers []string, user, password string) (ZooKeeper, error) {
	conn, _, err := zksession.Open(servers, zkSessionTimeout)
	if err != nil {
		return nil, fmt.Errorf("connect to ZooKeeper %s: %w", strings.Join(servers, ","), err)
	}

	if user == "" {
		return conn, nil
	}
	return &digestSession{Conn: conn, credentials: []byte(user + ":" + password)}, nil
}

// digestSession sends its credentials before each listing until ZooKeeper has accepted them. The client resends credentials
// after a reconnection only if they were accepted once.
type digestSession struct {
	*zk.Conn
	credentials []byte
	isAccepted  atomic.Bool
}

func (s *digestSession) ChildrenW(path string) ([]string, *zk.Stat, <-chan zk.Event, error) {
	if !s.isAccepted.Load() {
		if err := s.AddAuth("digest", s.credentials); err != nil {
			return nil, nil, nil, fmt.Errorf("authenticate: %w", err)
		}
		s.isAccepted.Store(true)
	}
	return s.Conn.ChildrenW(path)
}

// infoPrefix is the name prefix of the znodes in which masters register. A sequence number follows the prefix, and the
// znode with the lowest number belongs to the leader.
const infoPrefix = "json.info_"

// zkDetector finds the leading master through ZooKeeper.
type zkDetector struct {
	master masterAddress
	open   func(servers []string, user, password string) (ZooKeeper, error)
	secure bool
	log    *zap.Logger

	conn ZooKeeper
	stop chan struct{} // stops the watch on the current leader
}

func (z *zkDetector) leader(ctx context.Context) (string, <-chan struct{}, error) {
	z.stopWatch()
	if z.conn == nil {
		conn, err := z.open(z.master.servers, z.master.user, z.master.password)
		if err != nil {
			return "", nil, err
		}
		z.conn = conn
	}

	// The client's calls take no context, so interrupt them by closing the session when ctx is done.
	stop := context.AfterFunc(ctx, z.conn.Close)
	defer stop()

	for {
		children, _, events, err := z.conn.ChildrenW(z.master.path)
		if ctx.Err() != nil {
			return "", nil, ctx.Err()
		}
		if err != nil {
			z.close() // A session keeps the addresses that it started with, and the servers may have moved.
			return "", nil, fmt.Errorf("list masters in ZooKeeper at %s: %w", z.master.path, err)
		}

		node, ok := leaderNode(children)
		if !ok {
			select {
			case <-events:
				continue
			case <-time.After(zkSessionTimeout): // A watch stays silent if the servers have moved.
				continue
			case <-ctx.Done():
				return "", nil, ctx.Err()
			}
		}

		data, _, err := z.conn.Get(z.master.path + "/" + node)
		if errors.Is(err, zk.ErrNoNode) {
			continue // the master left between the two calls
		}
		if err != nil {
			return "", nil, fmt.Errorf("read master %s in ZooKeeper: %w", node, err)
		}
		base, err := masterURL(data, z.secure)
		if err != nil {
			return "", nil, fmt.Errorf("master %s in ZooKeeper: %w", node, err)
		}
		return base, z.watch(z.conn, node, events), nil
	}
}

// watch returns a channel that is closed when the given znode no longer belongs to the leader. It renews the ZooKeeper
// watch after every event, including the loss of the ZooKeeper session. If the renewal fails, the channel is never
// closed, so the driver keeps its stream to the current master.
func (z *zkDetector) watch(conn ZooKeeper, node string, events <-chan zk.Event) <-chan struct{} {
	changed := make(chan struct{})
	stop := make(chan struct{})
	z.stop = stop

	go func() {
		for {
			select {
			case <-stop:
				return
			case <-events:
			}

			children, _, next, err := conn.ChildrenW(z.master.path)
			if err != nil {
				z.log.Warn("lost the watch on the Mesos masters in ZooKeeper", zap.Error(err))
				return
			}
			if current, _ := leaderNode(children); current != node {
				close(changed)
				return
			}
			events = next
		}
	}()
	return changed
}

func (z *zkDetector) stopWatch() {
	if z.stop != nil {
		close(z.stop)
		z.stop = nil
	}
}

// markFailed always returns false, because there is no other master to try until ZooKeeper reports a new leader. The
// ZooKeeper session stays open.
func (z *zkDetector) markFailed(string) bool { return false }

func (z *zkDetector) close() {
	z.stopWatch()
	if z.conn != nil {
		z.conn.Close()
		z.conn = nil
	}
}

// leaderNode returns the leading master's znode, which is the one with the lowest sequence number.
func leaderNode(children []string) (node string, ok bool) {
	lowest := int64(0)
	for _, c := range children {
		suffix, found := strings.CutPrefix(c, infoPrefix)
		if !found {
			continue
		}
		n, err := strconv.ParseInt(suffix, 10, 64)
		if err != nil {
			continue
		}

		if !ok || n < lowest {
			node, lowest, ok = c, n, true
		}
	}
	return node, ok
}

// masterURL returns the base URL of a master from its MasterInfo in JSON. With TLS, it prefers the host name to the IP
// address, because certificates contain the host name.
func masterURL(data []byte, secure bool) (string, error) {
	var info struct {
		IP       uint32 `json:"ip"`
		Port     int    `json:"port"`
		Hostname string `json:"hostname"`
		Address  struct {
			Hostname string `json:"hostname"`
			IP       string `json:"ip"`
			Port     int    `json:"port"`
		} `json:"address"`
	}
	if err := json.Unmarshal(data, &info); err != nil {
		return "", fmt.Errorf("invalid MasterInfo JSON: %w", err)
	}

	name, ip, port := info.Address.Hostname, info.Address.IP, info.Address.Port
	if name == "" {
		name = info.Hostname
	}
	if ip == "" && info.IP != 0 { // the IP is a little-endian integer whose bytes are in network order
		ip = net.IP(binary.LittleEndian.AppendUint32(nil, info.IP)).String()
	}
	if port == 0 {
		port = info.Port
	}

	scheme, host := "http", ip
	if secure {
		scheme = "https"
		if name != "" {
			host = name
		}
	}
	if host == "" {
		host = name
	}

	isValidPort := port > 0 && port <= 65535
	if host == "" || !isValidPort {
		return "", errors.New("MasterInfo has no address")
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(port)), nil
}
