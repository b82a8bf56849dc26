package cli

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/atomicfile"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

var backupCommand = command{
	use: "backup FILE", short: "Save the cluster's whole state to a file",
	bind: withOptions((*invocation).backup),
	long: `The backup includes secrets in environment variables, so it requires all
permissions, and only you can read the file. Use - as FILE to write to stdout.
FILE can also be s3://BUCKET/KEY. If its name ends in .age, the backup is
encrypted with the cluster's backup.key, which only root on a server can read.

If no server is running, read the state directly from etcd:
  stadion backup --etcd_endpoints URL --help`,
}

var restoreCommand = command{
	use: "restore FILE", short: "Deploy the apps and jobs in a backup",
	bind: withOptions((*invocation).restore), hasOutput: true,
	long: `A restore replaces all apps, pods, groups and jobs, and requires all
permissions. It is an ordinary deployment, which follows the upgrade strategies
and destroys no volume. Use - as FILE to read from stdin.
FILE can also be s3://BUCKET/KEY.

A restore keeps the current API tokens and sessions. --with-tokens adds those
in the backup, including tokens that have been revoked since.

If the cluster has lost its state, use "stadion recover" instead.`,
}

// maxBackupFile is the size in bytes of the largest file that restore reads.
const maxBackupFile = 1 << 30

// gzipMagic holds the first two bytes of every backup file.
var gzipMagic = []byte{0x1f, 0x8b}

type backupOptions struct{ force bool }

func (o *backupOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.force, "force", false, "Overwrite an existing file")
}

// backup downloads a backup to a file or to stdout.
func (c *invocation) backup(o *backupOptions, args []string) error {
	file := args[0]
	if s3.IsLocation(file) {
		return c.backupToS3(o, file)
	}

	if err := c.checkBackupTarget(o, file); err != nil {
		return err
	}

	backup, err := c.downloadBackup(file, backupkey.LocalFile())
	if err != nil {
		return err
	}

	if file == "-" {
		_, err := c.out.Write(backup)
		return err
	}

	if err := atomicfile.Write(file, backup); err != nil {
		return exitErrorf(exitFailed, "Cannot write the backup to %s: %w", file, err)
	}
	c.out.PrintLine("Saved a backup of %s to %s (%s). It may contain secrets.", c.clusterName(), file,
		format.Count(len(backup), "byte"))
	return nil
}

// downloadBackup returns a backup for the file or object with the given name. The name decides whether it is encrypted with keyFile.
func (c *invocation) downloadBackup(name, keyFile string) ([]byte, error) {
	if !strings.HasSuffix(name, backupkey.Suffix) {
		return c.api.Backup(c.ctx)
	}

	recipient, err := backupkey.ReadRecipient(keyFile)
	if err != nil {
		return nil, exitErrorf(exitUsage, "Cannot encrypt %s: %w. Run this command with sudo on a server.", name, err)
	}

	backup, err := c.api.Backup(c.ctx)
	if err != nil {
		return nil, err
	}
	return backupkey.Encrypt(bytes.NewReader(backup), recipient)
}

// checkBackupTarget returns an error if a backup must not be written to file.
func (c *invocation) checkBackupTarget(o *backupOptions, file string) error {
	if file == "-" {
		if c.out.IsTerminal() {
			return exitErrorf(exitUsage, "A backup is binary. Redirect the output, or name a file.")
		}
		return nil
	}

	info, err := os.Stat(file)
	switch {
	case err != nil:
		return nil
	case !info.Mode().IsRegular():
		return exitErrorf(exitUsage, "%s is not a regular file.", file)
	case !o.force:
		return exitErrorf(exitUsage, "%s already exists.", file).withHint("Overwrite it: %s --force", c.commandLine())
	}
	return nil
}

type restoreOptions struct {
	confirmation
	waitOptions
	dryRun, withTokens bool
}

func (o *restoreOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.dryRun, "dry-run", false, "Show what the restore would change without applying it")
	o.addWaitFlags(f, "Wait for the deployment and exit with its result")
	o.addSteadyFlag(f)
	f.BoolVar(&o.withTokens, "with-tokens", false, "Also restore the backup's API tokens and sessions")
}

// restore previews the restore of a backup, prompts for confirmation, and uploads the backup again to apply it.
func (c *invocation) restore(o *restoreOptions, args []string) error {
	backup, name, err := c.fetchBackup(args[0])
	if err != nil {
		return err
	}

	request := client.RestoreOptions{WithTokens: o.withTokens, DryRun: true}
	result, err := c.api.Restore(c.ctx, backup, request)
	switch {
	case isKind(err, core.TooLarge):
		return toError(err).withHint("Stop the servers, and load the file with \"stadion recover\".")
	case err != nil:
		return err
	case o.dryRun && c.output != "":
		return c.printRestoreResult(result)
	case o.dryRun:
		printRestorePlan(c.out, result, c.now())
		c.out.PrintLine("This was a dry run. Nothing was changed.")
		return nil
	}

	printRestorePlan(c.log, result, c.now())
	if err := o.confirm(c, "Replace all definitions", c.clusterName()); err != nil {
		return err
	}

	request.DryRun = false
	if result, err = c.api.Restore(c.ctx, backup, request); err != nil {
		return c.restoreFailure(err, name)
	}

	_, err = c.backend.getDeployment(result.Deployment, "")
	isFinished := isNotFound(err) // A deployment that changes no app or pod finishes at once, and the history omits it.
	if o.wait && !isFinished {
		o.timeout = c.waitTimeout(o.timeout)
		return c.awaitDeployment(o.waitOptions, result.Deployment, true)
	}

	if c.output != "" {
		return c.printRestoreResult(result)
	}
	if isFinished {
		c.out.PrintLine("Restored the backup. No app or pod had to be deployed.")
		return nil
	}
	c.out.PrintLine("Started the restore.")
	c.suggest("Follow it: %s", c.commandf("deployment wait %s", result.Deployment))
	return nil
}

// restoreFailure returns the error to show for a failed restore. Unless the server explicitly rejected the request, the
// error warns that the restore may have been applied.
func (c *invocation) restoreFailure(err error, file string) error {
	e := c.userError(err)
	if _, isResponse := errors.AsType[*core.Error](err); isResponse && !isKind(err, core.Unavailable, core.Internal) {
		return e
	}
	return exitErrorf(e.Code, "%w\nThe cluster has either its previous definitions or the restored ones, never a mixture.", e.Err).
		withHint("Compare it with the backup: %s", c.commandf("restore %s --dry-run", format.ShellQuote(file)))
}

// readBackup reads a backup from a file, or from stdin if file is "-". The server verifies the contents.
func readBackup(file string, stdin io.Reader) ([]byte, error) {
	source := stdin
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, exitErrorf(exitUsage, "%w", err)
		}
		defer opened.Close()
		source = opened
	}
	return readBackupFrom(source, file)
}

// readBackupFrom is like readBackup for an open source. Errors refer to it as file.
func readBackupFrom(source io.Reader, file string) ([]byte, error) {
	source, err := backupkey.Open(source, backupkey.LocalFile())
	if errors.Is(err, backupkey.ErrWrongKey) {
		return nil, exitErrorf(exitUsage, "Cannot open %s, because %w. Run this command with sudo on a server of that cluster.", file, err)
	}
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}

	in := bufio.NewReader(io.LimitReader(source, maxBackupFile+1))
	start, err := in.Peek(len(gzipMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	if !bytes.Equal(start, gzipMagic) {
		return nil, exitErrorf(exitUsage, "%s is not a Stadion backup. Nothing was changed.", file)
	}

	backup, err := io.ReadAll(in)
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	if len(backup) > maxBackupFile {
		return nil, exitErrorf(exitUsage, "%s is larger than %s. Nothing was changed.", file, format.Bytes(maxBackupFile))
	}
	return backup, nil
}

func (c *invocation) printRestoreResult(result types.RestoreResult) error {
	var ids []string
	for _, change := range result.Changes {
		ids = append(ids, change.ID)
	}
	return c.printResponse(result, ids...)
}

// PrintRestorePlan lists the effects of continuing from a backup, for "stadion recover".
func PrintRestorePlan(w io.Writer, plan types.RestoreResult, now core.Timestamp) {
	printRestorePlan(terminal.NewStream(w), plan, now)
}

func printRestorePlan(out *terminal.Stream, plan types.RestoreResult, now core.Timestamp) {
	out.PrintLine("The backup was taken %s (%s).", format.Ago(plan.Created, now), plan.Created.Time().UTC().Format(time.RFC3339))
	if plan.LastChange != 0 {
		out.PrintLine("The current definitions are newer. They were last changed %s, and the changes since the backup will be lost.",
			format.Ago(plan.LastChange, now))
	}

	t := &terminal.Table{}
	for _, change := range plan.Changes {
		t.AddRow(change.Action, change.Kind, change.ID, strings.Join(change.Fields, ", "))
	}
	out.PrintTable(t)
	if len(t.Rows) == 0 {
		out.PrintLine("Its apps, pods, groups and jobs match the current ones.")
	}

	if p := plan.Plan; p != nil && p.Summary != types.NoChanges {
		out.PrintLine("%s: %s", p.Title, strings.Join(p.Effects, " "))
		for _, w := range p.Warnings {
			out.PrintLine("Warning: %s", w.Sentence())
		}
	}
	for _, warning := range plan.Warnings {
		out.PrintLine("Warning: %s", warning)
	}
}
