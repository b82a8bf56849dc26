package installation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"

	"stadion/leader"
)

// A recovery copies the keys into a new etcd cluster instead of forcing the old one to forget its members. The new cluster
// has another ID, so a former member that returns cannot mix its history with it. The old data is never changed.

const (
	recoveryDir = StateDir + "/recovery"
	// The limits of one transaction of the copy. etcd accepts 128 operations and 1.5 MiB.
	copyBatchKeys  = 100
	copyBatchBytes = 512 << 10
)

// CheckRecovery returns an error if etcd has a quorum, or if another running member has more data than this machine.
func (l Layout) CheckRecovery(ctx context.Context, host string) error {
	config, err := l.ClientTLS()
	if err != nil {
		return err
	}
	endpoints, err := l.Read(EndpointsFile)
	if err != nil {
		return err
	}
	client, err := leader.NewClient(strings.Fields(string(endpoints)), config)
	if err != nil {
		return err
	}
	defer client.Close()
	// If no member responds, there is no quorum and no better machine. The wait also lets an election finish.
	members, _ := leader.ReadMembers(ctx, client, 2*statusTimeout)
	if leader.HasQuorum(members) {
		return errors.New(`the cluster has a quorum and needs no recovery; use "stadion setup replace" for a lost machine, ` +
			`or "stadion restore" to return to a backup`)
	}
	var ownIndex uint64
	for _, m := range members {
		if m.Name == host && m.Status != nil {
			ownIndex = m.Status.RaftIndex
		}
	}
	for _, m := range members {
		if m.Status != nil && !m.IsLearner && m.Status.RaftIndex > ownIndex {
			return fmt.Errorf("the member on %s has newer data than this machine; run the command there", m.Name)
		}
	}
	return ctx.Err()
}

// RebuildEtcd replaces the data in EtcdDir with a new cluster whose only member is this machine. The new cluster gets the keys
// of the old data, if there is any, and is then passed to fill. RebuildEtcd returns the directory to which it has moved the
// old data, or "". The member must be stopped. After an error or an interruption, the old data is still in EtcdDir.
func (l Layout) RebuildEtcd(ctx context.Context, m Machine, fill func(*Cluster) error) (oldData string, err error) {
	scratch := l.Path(recoveryDir)
	err = errors.Join(os.RemoveAll(scratch), os.Mkdir(scratch, 0o700))
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch)
	newDir := l.Path(EtcdDir + ".before-recovery-" + time.Now().UTC().Format("20060102T150405Z"))
	built := filepath.Join(scratch, "new")
	err = l.withPrivateEtcd(ctx, m, built, false, func(target *clientv3.Client) error {
		err := l.copyOldKeys(ctx, m, filepath.Join(scratch, "old"), target)
		if err != nil {
			return err
		}
		return fill(&Cluster{Etcd: target, Layout: l})
	})
	if err != nil {
		return "", err
	}
	err = filepath.WalkDir(built, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		access := Access{Mode: 0o600, User: ServerUser, Group: ServerUser}
		if entry.IsDir() {
			access.Mode = 0o700
		}
		return l.setAccess(path, access)
	})
	if err != nil {
		return "", err
	}
	// The endpoints come first, so that no process of this machine can reach the old cluster afterwards.
	err = l.Write(EndpointsFile, Directory{Hosts: []string{m.Host}}.Endpoints(), ForServer)
	if err != nil {
		return "", err
	}
	if !l.Has(EtcdDir) {
		return "", os.Rename(built, l.Path(EtcdDir))
	}
	err = os.Rename(built, newDir)
	if err != nil {
		return "", err
	}
	return newDir, exchangeDirs(newDir, l.Path(EtcdDir))
}

// copyOldKeys copies the keys of the member's data to target, using dir as scratch space. It omits keys with a lease, which
// belong to processes and join tokens of the old cluster.
func (l Layout) copyOldKeys(ctx context.Context, m Machine, dir string, target *clientv3.Client) error {
	if !l.HasEtcdData() {
		return nil
	}
	err := copyWithoutLinks(dir, l.Path(EtcdDir))
	if err != nil {
		return fmt.Errorf("copy %s: %w", EtcdDir, err)
	}
	return l.withPrivateEtcd(ctx, m, dir, true, func(source *clientv3.Client) error {
		for from := "\x00"; ; {
			page, err := source.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithLimit(copyBatchKeys))
			if err != nil || len(page.Kvs) == 0 {
				return err
			}
			var puts []clientv3.Op
			size := 0
			for _, kv := range page.Kvs {
				size += len(kv.Key) + len(kv.Value)
				if size > copyBatchBytes && len(puts) > 0 {
					break
				}
				from = string(kv.Key) + "\x00"
				if kv.Lease == 0 {
					puts = append(puts, clientv3.OpPut(string(kv.Key), string(kv.Value)))
				}
			}
			_, err = target.Txn(ctx).Then(puts...).Commit()
			if err != nil {
				return fmt.Errorf("write to the new etcd: %w", err)
			}
		}
	})
}

// copyWithoutLinks copies the directory source to target, and returns an error if it contains a symbolic link. ServerUser
// owns the source, and could otherwise make root read or write any file.
func copyWithoutLinks(target, source string) error {
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close()
	err = os.CopyFS(target, root.FS())
	if err != nil {
		return err
	}
	// The copy is checked, because the source can still change.
	return fs.WalkDir(os.DirFS(target), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type()&fs.ModeSymlink != 0 {
			return fmt.Errorf("%s is a symbolic link, which etcd does not create; find out who has created it, and remove it", name)
		}
		return err
	})
}

// withPrivateEtcd runs a single member without any port on dir, and calls use with a client of it.
func (l Layout) withPrivateEtcd(ctx context.Context, m Machine, dir string, hasPeers bool, use func(*clientv3.Client) error) error {
	cfg := EtcdConfig(l, m)
	cfg.Dir = dir
	cfg.ListenClientUrls = nil
	cfg.ListenPeerUrls = nil
	cfg.ForceNewCluster = hasPeers
	cfg.LogLevel = "panic"
	member, err := embed.StartEtcd(cfg)
	if err != nil {
		return fmt.Errorf("open the data of etcd: %w", err)
	}
	defer member.Close()
	select {
	case <-member.Server.ReadyNotify():
	case <-ctx.Done():
		return fmt.Errorf("open the data of etcd: %w", ctx.Err())
	}
	client := v3client.New(member.Server)
	defer client.Close()
	return use(client)
}
