package installation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// errRemoved means that an operator has removed this machine. A machine that the cluster merely does not know, such as after a
// recovery, keeps its keys and its data, which may be the newest copy.
var errRemoved = errors.New(`this machine has been removed from the cluster; add it again with "stadion setup --join"`)

// setRemoved records that the machine on a host must erase itself once it is not part of the cluster, or withdraws that order.
func (c *Cluster) setRemoved(ctx context.Context, host string, isRemoved bool) error {
	op := clientv3.OpDelete(removedPrefix + host)
	if isRemoved {
		op = clientv3.OpPut(removedPrefix+host, "")
	}

	if _, err := c.Etcd.Do(ctx, op); err != nil {
		return fmt.Errorf("record the membership of %s: %w", host, err)
	}
	return c.revokeAgent(ctx, host, isRemoved)
}

// checkNotRemoved returns errRemoved if an operator has removed the machine on a host.
func (c *Cluster) checkNotRemoved(ctx context.Context, host string) error {
	_, revision, err := c.read(ctx, removedPrefix+host)
	if revision != 0 {
		return errRemoved
	}
	return err
}

// erasedFiles holds the patterns of the files that tie a machine to its cluster. Backups and the gateway's settings are kept.
// The files with which the machine learns of its removal come last, so that an interrupted erasure continues.
var erasedFiles = []string{CAKeyFile, BackupKeyFile, SecretsKeyFile, PasswordFile, OwnKeyFile, OwnCertificateFile, SharedDir,
	EtcdDir + "*", SecretsDir, recoveryDir, GatewayCredentialsFile, MachineEnvFile, TakeoverHoldFile, ExitsDir + "/*", PrivateDir,
	MarathonAddressesFile, MarathonCertificateFile, CertificateFile, EndpointsFile, CAFile, MachineFile}

// erase deletes the keys and the data of a removed machine and disables MachineUnit, so that the machine can be set up again.
// The server, the member and the tasks of the Service must have stopped.
func (l Layout) erase(ctx context.Context) error {
	// The unit's sandbox cannot create the lock. It is missing only if setup has not run since the machine has booted.
	lock, err := l.Lock(SetupLockFile, false)
	if err == nil {
		defer lock.Close()
	} else if !errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("erase the keys of this removed machine: %w", err)
	}

	trustErr := l.withdrawTrust(ctx) // A failure must not keep the keys on the disk.
	for _, pattern := range erasedFiles {
		names, _ := filepath.Glob(l.Path(pattern)) // The patterns are valid.
		for _, name := range names {
			if err := os.RemoveAll(name); err != nil {
				return fmt.Errorf("erase the keys of this removed machine: %w", err)
			}
		}
	}

	err = Systemctl(ctx, "disable", "--now", MachineUnit)
	if ctx.Err() != nil { // Stopping the unit has sent a signal to this process.
		return trustErr
	}
	return errors.Join(trustErr, err)
}
