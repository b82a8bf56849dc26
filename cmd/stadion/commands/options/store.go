package options

import (
	"context"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/backups/s3"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/leader/election"
	"stadion/leader/store"
)

// Store returns the etcd settings. It does not require endpoints, so callers must check for them.
func Store(f *flags.Values) (server.Store, error) {
	o := f.Store
	if !f.IsSet("etcd_prefix") {
		o.Prefix = installation.DefaultEtcdPrefix(f.ZooKeeperURL)
	}

	if !strings.HasPrefix(o.Prefix, "/") {
		return o, server.Errorf(server.ExitFlag, "invalid value %q of --etcd_prefix: expected an absolute path", o.Prefix)
	}

	var err error
	o.Etcd.Password, err = ReadSecretFile("etcd_password_file", f.EtcdPasswordFile)
	if err != nil {
		return o, err
	}
	if (o.Etcd.Username == "") != (o.Etcd.Password == "") {
		return o, server.Errorf(server.ExitFlag, "--etcd_username and --etcd_password_file must be set together")
	}

	o.Etcd.TLS, err = f.EtcdTLS.Config()
	if err != nil {
		return o, server.Errorf(server.ExitFlag, "configure TLS for etcd: %w", err)
	}
	return o, nil
}

// DialStore reads the etcd flags and connects to etcd.
func DialStore(ctx context.Context, f *flags.Values) (server.Store, *clientv3.Client, error) {
	if len(f.Store.Etcd.Endpoints) == 0 {
		return server.Store{}, nil, server.Errorf(server.ExitFlag, "flag --etcd_endpoints is required")
	}

	o, err := Store(f)
	if err != nil {
		return o, nil, err
	}

	client, err := election.Dial(ctx, o.Etcd)
	if err != nil {
		return o, nil, server.Errorf(server.ExitStoreUnreachable, "cannot connect to etcd: %w", err)
	}
	return o, client, nil
}

// checkBackupFlags checks the S3 locations of a server. It sends no request, because an outage of S3 must not prevent a start.
func checkBackupFlags(f *flags.Values) error {
	if s3.IsLocation(f.Backups.Dir) {
		return server.Errorf(server.ExitFlag, "--backup_dir must be a local directory; use --backup_upload to copy its backups to S3")
	}
	if _, err := s3.ParseObject(f.Store.BackupLocation); err != nil && s3.IsLocation(f.Store.BackupLocation) {
		return server.Errorf(server.ExitFlag, "--backup_location: %w", err)
	}
	if _, err := s3.ParseFolder(f.Backups.Upload); err != nil && f.Backups.Upload != "" {
		return server.Errorf(server.ExitFlag, "--backup_upload: %w", err)
	}
	return nil
}

// CheckOutputFile rejects an output file that cannot be written. It also rejects an existing file unless --force is given.
func CheckOutputFile(f *flags.Values) error {
	if _, err := os.Stat(f.Operand()); err == nil && !f.Force {
		return server.Errorf(server.ExitFlag, "%s already exists; overwrite it with --force", f.Operand())
	}
	if err := store.CheckBackupFile(f.Operand()); err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}
	return nil
}
