package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/backups"
	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/leader/store"
)

// DirectEtcdCommand returns the variant of "backup" that connects directly to etcd. It returns nil unless
// args invoke that command with an --etcd_* flag.
//
// Environment variables never select this variant. Otherwise, a leftover variable could send a command to etcd although
// the user meant it for the server of the current context.
func DirectEtcdCommand(args []string) *cobra.Command {
	if !slices.ContainsFunc(args, isEtcdFlag) || args[0] != flags.Backup.Name {
		return nil
	}

	c := frame.NewCommand(flags.Backup, runBackup)
	c.SilenceUsage = true
	c.SilenceErrors = true
	c.CompletionOptions.DisableDefaultCmd = true
	c.SetArgs(args[1:])
	return c
}

func isEtcdFlag(arg string) bool {
	return strings.HasPrefix(arg, "--etcd_") || strings.HasPrefix(arg, "--etcd-")
}

// runBackup implements stadion backup --etcd_endpoints. It saves all keys below the prefix at a single revision, so the
// servers can keep running.
func runBackup(ctx context.Context, f *flags.Values) error {
	if object, _, _ := strings.Cut(f.Operand(), "?"); strings.HasSuffix(object, backupkey.Suffix) {
		return server.Errorf(server.ExitFlag, "a backup directly from etcd is not encrypted; choose a name without %s", backupkey.Suffix)
	}

	o, client, err := options.DialStore(ctx, f)
	if err != nil {
		return err
	}
	defer client.Close()

	s := store.New(client, store.Fence{}, store.Options{Prefix: o.Prefix, ReadInstallation: installation.BackupReader(client)})
	isEmpty, err := s.IsEmpty(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}
	if isEmpty {
		return server.Errorf(server.ExitFlag, "etcd has no data below %s; check that --etcd_prefix matches the servers",
			o.Prefix)
	}

	if err := checkNotLost(ctx, s); err != nil {
		return err
	}

	if s3.IsLocation(f.Operand()) {
		return backupToS3(ctx, f, s)
	}
	if err := options.CheckOutputFile(f); err != nil {
		return err
	}

	manifest, keys, err := s.BackupFile(ctx, f.Operand())
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}

	fmt.Printf("backed up %d keys below %s as of revision %d to %s\n", keys, manifest.Prefix, manifest.Revision, f.Operand())
	return nil
}

// backupToS3 finishes runBackup for an S3 location.
func backupToS3(ctx context.Context, f *flags.Values, s *store.Store) error {
	l, err := s3.ParseObject(f.Operand())
	if err != nil {
		return server.Errorf(server.ExitFlag, "%w", err)
	}

	if !f.Force {
		exists, _, err := l.Stat(ctx)
		if err != nil {
			return server.Errorf(server.ExitFlag, "%w; --force skips this check", err)
		}
		if exists {
			return server.Errorf(server.ExitFlag, "%s already exists; overwrite it with --force", l)
		}
	}

	manifest, keys, err := backups.Save(ctx, s, l)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}

	fmt.Printf("backed up %d keys below %s as of revision %d to %s\n", keys, manifest.Prefix, manifest.Revision, l)
	return nil
}

// checkNotLost returns an error if a store has no definitions and waits for a recovery. A script that overwrites one file would
// otherwise destroy the backup that the recovery needs.
func checkNotLost(ctx context.Context, s *store.Store) error {
	summary, err := s.Summary(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}
	record, err := s.Generation(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreLost, "%w", err)
	}

	if summary.IsBlank && record.Winner != nil {
		return server.Errorf(server.ExitFlag,
			`etcd has no definitions, and its servers are waiting; run "stadion recover" with an earlier backup`)
	}
	return nil
}
