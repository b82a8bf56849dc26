package latch

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/core/zksession"
)

const (
	fenceName = "stadion-latch-0"
	latchDir  = "/leader-curator"
	// rootGroupNode is where Marathon 1.4 to 1.11 store the root group. Every change of a definition rewrites it.
	rootGroupNode = "/state/group/2/root"

	sessionTimeout = 30 * time.Second
	// connectTimeout leaves time for a third server, because an ensemble of five works without two.
	connectTimeout = 3 * zksession.HandshakeTimeout
)

// Errors returned by PlaceFence and the other write operations.
var (
	ErrLeaderChanged = errors.New("another Marathon has become the leader")
	ErrNotPermitted  = errors.New("ZooKeeper denied access; pass Marathon's ZooKeeper URL, including the user and " +
		"password, as --zk")
)

// Latch is a ZooKeeper session on the leader election of one Marathon cluster.
type Latch struct {
	conn    *zk.Conn
	url     URL
	dir     string
	acl     []zk.ACL
	release func() bool
}

// Participant is a Marathon process that takes part in the election.
type Participant struct {
	Node    string // name of its ephemeral node
	Address string // host:port
}

// Watch receives one value when a watched node changes or the session is lost.
type Watch = <-chan zk.Event

// Dial opens a session. The session is closed when ctx is canceled, which also interrupts running operations.
func Dial(ctx context.Context, u URL) (*Latch, error) {
	conn, events, err := zksession.Open(u.Servers, sessionTimeout)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u, err)
	}

	l := &Latch{
		conn:    conn,
		url:     u,
		dir:     u.Path + latchDir,
		acl:     zk.WorldACL(zk.PermAll),
		release: context.AfterFunc(ctx, conn.Close),
	}

	if err := l.startSession(ctx, events); err != nil {
		l.Close()
		return nil, fmt.Errorf("connect to %s: %w", u, err)
	}
	return l, nil
}

// startSession waits for the session, and authenticates it if the URL has credentials.
func (l *Latch) startSession(ctx context.Context, events <-chan zk.Event) error {
	if err := awaitSession(ctx, events); err != nil {
		return err
	}
	if l.url.credentials == "" {
		return nil
	}

	// Marathon protects its own nodes with the same ACL.
	l.acl = append(zk.AuthACL(zk.PermAll), zk.WorldACL(zk.PermRead)...)
	return l.conn.AddAuth("digest", []byte(l.url.credentials))
}

func awaitSession(ctx context.Context, events <-chan zk.Event) error {
	timeout := time.After(connectTimeout)
	for {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				return nil
			}
		case <-timeout:
			return fmt.Errorf("no ZooKeeper server responded within %s", connectTimeout)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Close closes the session. The fence stays in place.
func (l *Latch) Close() {
	l.release()
	l.conn.Close()
}

// FencePath returns the path of the fence node.
func (l *Latch) FencePath() string { return l.dir + "/" + fenceName }

// wrap prefixes a ZooKeeper error with the name of the failed operation. It returns nil if err is nil.
func (l *Latch) wrap(operation string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, zk.ErrNoAuth) {
		err = ErrNotPermitted
	}
	return fmt.Errorf("%s in %s%s: %w", operation, l.url, latchDir, err)
}

// sync ensures that subsequent reads see every committed write, even on a ZooKeeper follower.
func (l *Latch) sync() error {
	_, err := l.conn.Sync(l.dir)
	return err
}

// Participants returns the Marathon processes in election order, excluding the fence. If there is no fence, the first
// participant is the leader.
func (l *Latch) Participants() ([]Participant, error) {
	if err := l.sync(); err != nil {
		return nil, l.wrap("list Marathon servers", err)
	}
	names, _, err := l.conn.Children(l.dir)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, l.wrap("list Marathon servers", err)
	}
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(sortKey(a), sortKey(b)) })

	var all []Participant
	for _, name := range names {
		if name == fenceName {
			continue
		}

		address, _, err := l.conn.Get(l.dir + "/" + name)
		if errors.Is(err, zk.ErrNoNode) {
			continue
		}
		if err != nil {
			return nil, l.wrap("read a Marathon server's address", err)
		}
		all = append(all, Participant{Node: name, Address: string(address)})
	}
	return all, nil
}

// WatchParticipants returns a channel that receives a value when a Marathon joins or leaves the election, when the fence is
// replaced, or when the session is lost.
func (l *Latch) WatchParticipants() (Watch, error) {
	_, _, changed, err := l.conn.ChildrenW(l.dir)
	return changed, l.wrap("watch Marathon servers", err)
}

// sortKey returns the part of a node name by which Curator orders the participants.
func sortKey(name string) string {
	const marker = "latch-"
	if at := strings.LastIndex(name, marker); at >= 0 {
		return name[at+len(marker):]
	}
	return name
}

// RootGroup describes the node in which Marathon stores its root group. It is the zero value if there is no such node.
type RootGroup struct {
	Revision int64     // changes whenever Marathon stores a change to an app, a pod or a group
	Version  time.Time // in UTC; zero if the node has an unknown format
}

// storedVersion matches the first two fields of a stored root group, which is a protocol buffer: the ID and the version.
var storedVersion = regexp.MustCompile(`(?s)^\x0a.{1,2}\x12.([\d-]+T[\d:.]+(?:Z|[+-]\d\d:\d\d))`)

// RootGroup reads the node of Marathon's root group. It also works after Marathon has exited.
func (l *Latch) RootGroup() (RootGroup, error) {
	const operation = "check for changed definitions"
	if err := l.sync(); err != nil {
		return RootGroup{}, l.wrap(operation, err)
	}
	exists, stat, err := l.conn.Exists(l.url.Path + rootGroupNode)
	if err != nil || !exists {
		return RootGroup{}, l.wrap(operation, err)
	}

	data, _, err := l.conn.Get(l.url.Path + rootGroupNode)
	if err != nil && !errors.Is(err, zk.ErrNoAuth) { // The takeover requires access only to the election.
		return RootGroup{}, l.wrap(operation, err)
	}

	root := RootGroup{Revision: stat.Mzxid}
	if match := storedVersion.FindSubmatch(data); match != nil {
		version, _ := time.Parse(time.RFC3339, string(match[1])) // An invalid time is an unknown format.
		root.Version = version.UTC()
	}
	return root, nil
}

// Fence returns the host:port stored in the fence, or "" if there is no fence.
func (l *Latch) Fence() (string, error) {
	if err := l.sync(); err != nil {
		return "", l.wrap("read the fence", err)
	}
	address, _, err := l.conn.Get(l.FencePath())
	if errors.Is(err, zk.ErrNoNode) {
		return "", nil
	}
	return string(address), l.wrap("read the fence", err)
}

// CheckWritable returns an error if the session lacks permission to create, change and delete the fence. It changes
// nothing.
func (l *Latch) CheckWritable() error {
	entries, _, err := l.conn.GetACL(l.dir)
	if err != nil {
		return l.wrap("check permissions", err)
	}

	user, password, _ := strings.Cut(l.url.credentials, ":")
	own := zk.DigestACL(zk.PermAll, user, password)[0]
	const needed = zk.PermCreate | zk.PermDelete | zk.PermWrite
	for _, e := range entries {
		// Only ZooKeeper can evaluate ACL entries whose scheme is not "digest", such as "ip". Assume that those entries
		// grant access to this session.
		if e.Perms&needed == needed && (e.Scheme != own.Scheme || e.ID == own.ID) {
			return nil
		}
	}
	return l.wrap("check permissions", zk.ErrNoAuth)
}

// PlaceFence creates the fence with the given host:port. It returns ErrLeaderChanged if the given leader has left the
// election.
func (l *Latch) PlaceFence(address string, leader Participant) error {
	_, err := l.conn.Multi(&zk.CheckVersionRequest{Path: l.dir + "/" + leader.Node, Version: -1},
		&zk.CreateRequest{Path: l.FencePath(), Data: []byte(address), Acl: l.acl})
	if errors.Is(err, zk.ErrNoNode) {
		return ErrLeaderChanged
	}
	return l.wrap("place the fence", err)
}

// RemoveFence deletes the fence if it exists, so that the first Marathon in the election becomes the leader.
func (l *Latch) RemoveFence() error {
	if err := l.conn.Delete(l.FencePath(), -1); !errors.Is(err, zk.ErrNoNode) {
		return l.wrap("remove the fence", err)
	}
	return nil
}

// UpdateFence stores the given address in the fence, and recreates the fence if it has been deleted. It returns a
// channel that receives a value when the fence changes or the session is lost.
//
// It calls confirmLeadership between reading and writing the fence, and the write fails if the fence has changed since
// the read. A former leader therefore cannot overwrite the address of its successor.
func (l *Latch) UpdateFence(address string, confirmLeadership func() error) (Watch, error) {
	for {
		dirData, dirStat, err := l.conn.Get(l.dir)
		if err != nil {
			return nil, l.wrap("read the fence", err)
		}
		current, _, changed, err := l.conn.GetW(l.FencePath())
		isMissing := errors.Is(err, zk.ErrNoNode)
		if err != nil && !isMissing {
			return nil, l.wrap("read the fence", err)
		}

		if string(current) == address {
			return changed, nil
		}
		if err := confirmLeadership(); err != nil {
			return nil, err
		}

		// A new node always has version 0, so the version of the parent node detects concurrent updates instead.
		operations := []any{&zk.SetDataRequest{Path: l.dir, Data: dirData, Version: dirStat.Version}}
		// The fence is replaced instead of changed. The first standby of Marathon 1.4 watches the fence only once, so it
		// would miss the fence's removal after a change of its data. Later versions look up the leader only when the
		// list of children changes.
		if !isMissing {
			operations = append(operations, &zk.DeleteRequest{Path: l.FencePath(), Version: -1})
		}
		operations = append(operations, &zk.CreateRequest{Path: l.FencePath(), Data: []byte(address), Acl: l.acl})

		_, err = l.conn.Multi(operations...)
		isConflict := errors.Is(err, zk.ErrBadVersion) || errors.Is(err, zk.ErrNodeExists) || errors.Is(err, zk.ErrNoNode)
		if err != nil && !isConflict {
			return nil, l.wrap("update the fence", err)
		}
	}
}
