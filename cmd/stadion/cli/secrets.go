package cli

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/textfile"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// maxListedSecretUsers is the number of definitions that are named for each secret.
const maxListedSecretUsers = 3

// maxListedSecrets is the number of secrets that are named before a group's secrets are deleted.
const maxListedSecrets = 20

// keyRotationTimeout is how long stadion secret rotate-key waits for the rotation.
const keyRotationTimeout = 2 * time.Minute

var secretCommand = command{
	use:   "secret",
	short: "Set, list and delete secrets",
	long: `PATH is a path such as shop/db. The apps and jobs in /shop can use that secret,
and the permissions on /shop apply to it. No command shows a value.`,
	subcommands: []command{
		{
			use:       "set PATH",
			short:     "Create or replace a secret with the value from stdin",
			bind:      withOptions((*invocation).setSecret),
			hasOutput: true,
			long: `The value is the exact contents of stdin. In a terminal, the command prompts for
one line and does not show it. Running tasks keep the previous value. That value
cannot be recovered, so replacing a secret needs a confirmation or --yes.

  stadion secret set shop/db
  stadion secret set shop/tls-key < key.pem`,
		},
		{use: "list [GROUP]", short: "List secrets and the apps that use them", run: (*invocation).listSecrets, hasOutput: true},
		{
			use:   "delete PATH",
			short: "Delete a secret, or all secrets of a group",
			bind:  withOptions((*invocation).deleteSecret),
			long: `A PATH that ends in a slash selects all secrets of that group and its subgroups.
The command then succeeds even if there are none, so a pipeline can repeat it:

  stadion delete /previews/pr-12 --yes
  stadion secret delete /previews/pr-12/ --yes`,
		},
		{
			use:   "rotate-key",
			short: "Encrypt all secrets with a new key",
			run:   (*invocation).rotateSecretKey,
			long: `The values stay the same, and nothing restarts. The cluster must come from
"stadion setup" or the Helm chart.`,
		},
	},
}

type deleteSecretOptions struct {
	confirmation
	force bool
}

func (o *deleteSecretOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.force, "force", false, "Delete the secret even if an app or job uses it")
}

// parseSecretPath returns the path of a secret without a leading slash. Its error does not quote the argument, which may be a
// misplaced value.
func parseSecretPath(arg string) (string, error) {
	path := strings.TrimPrefix(arg, "/")
	if !offers.IsValidSecretPath(path) {
		return "", exitErrorf(exitUsage, "PATH is not valid. Use a path such as shop/db, with letters, digits and the characters -_.=")
	}
	return path, nil
}

// setSecret implements stadion secret set.
func (c *invocation) setSecret(o *confirmation, args []string) error {
	path, err := parseSecretPath(args[0])
	if err != nil {
		return err
	}
	value, err := c.readHidden("Value: ")
	if err != nil {
		return err
	}

	secret, err := c.storeSecret(o, path, value)
	if err != nil {
		return err
	}

	isLineWithNewline := bytes.IndexByte(value, '\n') == len(value)-1
	if isLineWithNewline {
		c.log.PrintLine("The value ends with a newline. If you did not intend that, use printf instead of echo.")
	}
	if form := textfile.DescribeForm(value); form != "" {
		c.log.PrintLine("The value %s, and tasks receive those bytes. If you did not intend that, convert it and set it again.", form)
	}
	if c.output != "" {
		return c.printResponse(secret, secret.Path)
	}

	c.out.PrintLine("Saved the secret. Its source in a definition is %s.", secret.Source)
	if secret.HasFile {
		c.out.PrintLine("It takes precedence over the file with the same path in --secrets_dir.")
	}
	if len(secret.UsedBy) > 0 {
		c.out.PrintLine("New tasks of %s get this value.", format.List(toStrings(secret.UsedBy), maxListedSecretUsers))
	}
	if len(secret.Restarts) > 0 {
		c.out.PrintLine("If the value has changed, Stadion restarts %s. A rollback of that restart does not restore the previous value.",
			format.List(toStrings(secret.Restarts), maxListedSecretUsers))
		c.suggest("Check the result: %s", c.commandf("why %s", secret.Restarts[0]))
	} else if len(secret.UsedBy) > 0 {
		c.suggest("Running tasks keep the old value. Check them: %s", c.commandf("show %s", secret.UsedBy[0]))
	}
	return nil
}

// storeSecret creates a secret, or replaces it once the user has confirmed that.
func (c *invocation) storeSecret(o *confirmation, path string, value []byte) (types.Secret, error) {
	if o.yes {
		return c.api.SetSecret(c.ctx, path, value)
	}

	// The server checks that the secret is new, because another user may be creating it, and this user may not be able to list it.
	secret, err := c.api.SetSecret(client.WithPrecondition(c.ctx, types.IfAbsent), path, value)

	// A server that has no usable key reports a conflict too.
	if !isKind(err, core.Conflict) || !strings.Contains(err.Error(), path+" already exists") {
		return secret, err
	}

	c.log.PrintLine("The secret %s already exists, and its value cannot be recovered once it is replaced.", path)
	if err := o.confirm(c, "Replace the secret", path); err != nil {
		return secret, err
	}
	return c.api.SetSecret(c.ctx, path, value)
}

// listSecrets implements stadion secret list.
func (c *invocation) listSecrets(args []string) error {
	group, none := "", "There are no secrets."
	if arg := strings.TrimSuffix(optionalArg(args, 0), "/"); arg != "" {
		path, err := parseSecretPath(arg)
		if err != nil {
			return err
		}
		group, none = path+"/", "There are no secrets in /"+path+"."
	}

	list, err := c.fetchSecrets(group)
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "PATH CHANGED BY USED-BY"}
	for _, secret := range list.Secrets {
		users := cmp.Or(format.List(toStrings(secret.UsedBy), maxListedSecretUsers), "none")
		if len(secret.Outdated) > 0 {
			users += " (old value in " + format.List(toStrings(secret.Outdated), maxListedSecretUsers) + ")"
		}
		if secret.IsUnreadable {
			users += " (unreadable: the leader lacks its key)"
		}
		t.AddRow(secret.Path, c.formatAge(secret.UpdatedAt), secret.UpdatedBy, users)
	}
	return c.printList(list, t, none)
}

// fetchSecrets returns the secrets that the user may view and whose paths begin with a prefix.
func (c *invocation) fetchSecrets(prefix string) (types.SecretList, error) {
	list, err := c.api.Secrets(c.ctx)
	list.Secrets = slices.DeleteFunc(list.Secrets, func(s types.Secret) bool { return !strings.HasPrefix(s.Path, prefix) })
	return list, err
}

// deleteSecret implements stadion secret delete.
func (c *invocation) deleteSecret(o *deleteSecretOptions, args []string) error {
	arg, isGroup := strings.CutSuffix(args[0], "/")
	path, err := parseSecretPath(arg)
	if err != nil {
		return err
	}
	if isGroup {
		return c.deleteSecretsOfGroup(o, path)
	}

	if err := o.confirm(c, "Delete the secret", path); err != nil {
		return err
	}

	err = c.deleteOneSecret(o, path)
	if !isNotFound(err) {
		return err
	}
	if list, _ := c.fetchSecrets(path + "/"); len(list.Secrets) > 0 {
		return toError(err).withHint("Delete all secrets of the group: %s", c.commandf("secret delete %s/", path))
	}
	return err
}

// deleteSecretsOfGroup deletes all secrets below a path. Without --force, it deletes none if an app or job uses any of them.
func (c *invocation) deleteSecretsOfGroup(o *deleteSecretOptions, group string) error {
	list, err := c.fetchSecrets(group + "/")
	if err != nil {
		return err
	}
	if len(list.Secrets) == 0 {
		c.out.PrintLine("There are no secrets in /%s that you may view.", group)
		return nil
	}

	var paths []string
	for _, secret := range list.Secrets {
		if len(secret.UsedBy) > 0 && !o.force {
			return exitErrorf(exitFailed, "The secret %s is used by %s, so no new task could start. Nothing was changed.", secret.Path,
				format.List(toStrings(secret.UsedBy), maxListedSecretUsers)).
				withHint("Delete its users first, or delete it anyway: %s --force", c.commandLine())
		}
		paths = append(paths, secret.Path)
	}

	c.log.PrintLine("/%s has %s: %s.", group, format.Count(len(paths), "secret"), format.List(paths, maxListedSecrets))
	if err := o.confirm(c, "Delete the secrets", group+"/"); err != nil {
		return err
	}

	for _, path := range paths {
		// Another run of the same cleanup may have been faster.
		if err := c.deleteOneSecret(o, path); err != nil && !isNotFound(err) {
			return err
		}
	}
	return nil
}

// deleteOneSecret deletes a secret without a confirmation, and prints the result.
func (c *invocation) deleteOneSecret(o *deleteSecretOptions, path string) error {
	secret, err := c.api.DeleteSecret(c.ctx, path, o.force)
	if isKind(err, core.Conflict) {
		return toError(err).withHint("Remove it from the definitions first, or delete it anyway: %s --force", c.commandLine())
	}
	if err != nil {
		return err
	}

	c.out.PrintLine("Deleted the secret %s.", path)
	if secret.HasFile {
		c.out.PrintLine("The file with the same path in --secrets_dir applies again.")
	}
	return nil
}

// rotateSecretKey implements stadion secret rotate-key.
func (c *invocation) rotateSecretKey([]string) error {
	wanted, err := c.api.RotateSecretKey(c.ctx)
	if err != nil {
		return err
	}

	c.log.PrintLine("Waiting until all servers have the new key.")
	for start := time.Now(); time.Since(start) < keyRotationTimeout; {
		if err := c.sleep(time.Second); err != nil {
			return err
		}

		// The next leader continues the rotation, so an error does not end the wait.
		keys, err := c.api.SecretKeys(c.ctx)
		if err != nil || keys.Count < wanted.Count || keys.Outdated > 0 {
			continue
		}
		if keys.Unreadable > 0 {
			return exitErrorf(exitFailed, `The key was rotated, but %d of the secrets cannot be decrypted. See "%s".`,
				keys.Unreadable, c.commandf("secret list"))
		}

		c.out.PrintLine("All secrets are encrypted with the new key. Your copy of backup.key stays valid for all backups.")
		return nil
	}
	return exitErrorf(exitTimeout, `The rotation has not finished, and continues. Run "%s" to see which server it waits for.`,
		c.commandf("cluster"))
}
