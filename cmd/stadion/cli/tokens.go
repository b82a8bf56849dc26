package cli

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

var tokenCommand = command{use: "token", short: "Create, list and revoke API tokens",
	long: `To use a token, set STADION_TOKEN to it, or STADION_TOKEN_FILE to a file that
contains it.`,
	subcommands: []command{
		{use: "create NAME", short: "Create an API token and print it", bind: withOptions((*invocation).createToken),
			hasOutput: true,
			long: `The token is printed once and cannot be shown again. It has only the permissions
that --permission lists and that its owner has at the time of each request.

  stadion token create ci --days 90 --permission "view,update /shop"`},
		{use: "list", short: "List your API tokens and sessions", bind: withOptions((*invocation).listTokens),
			hasOutput: true},
		{use: "revoke TOKEN", short: "Revoke an API token or a session", run: (*invocation).revokeToken,
			long: `TOKEN is the ID of a token, or the token itself. For your own tokens and those
of service accounts, it can also be the name. Revoking another owner's token
requires the permission tokens.`},
	}}

type createTokenOptions struct {
	permissions []string
	days        int
	owner       string
}

func (o *createTokenOptions) addFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.permissions, "permission", nil, "`PERMISSIONS` and an ID, such as \"view,update /shop\" (repeatable)")
	f.IntVar(&o.days, "days", 0, "Expire after `N` days (default 90)")
	f.StringVar(&o.owner, "owner", "", "Create the token for a service `ACCOUNT`, such as bot:deploy")
}

type listTokensOptions struct{ allUsers bool }

func (o *listTokensOptions) addFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.allUsers, "all-users", false, "List the tokens of all users and service accounts")
}

// createToken implements stadion token create. Only the token goes to stdout, so that scripts can capture it.
func (c *invocation) createToken(o *createTokenOptions, args []string) error {
	if len(o.permissions) == 0 {
		return exitErrorf(exitUsage, `A token needs at least one --permission, such as "view,update /shop".`)
	}

	request := types.TokenRequest{Name: args[0], Permissions: o.permissions, Owner: o.owner}
	if c.command.Flags().Changed("days") {
		request.Days = &o.days
	}
	token, err := c.api.CreateToken(c.ctx, request)
	if err != nil {
		return err
	}

	if c.output != "" {
		return c.printResponse(token, token.Secret)
	}
	c.log.PrintLine("Created the token %s (%s) for %s. It expires on %s. Store it now, because it cannot be shown again.",
		token.Name, token.ID, token.Owner, formatDay(token.ExpiresAt))
	c.out.PrintLine("%s", token.Secret)
	return nil
}

func formatDay(t core.Timestamp) string { return t.Time().Format(time.DateOnly) }

// listTokens implements stadion token list.
func (c *invocation) listTokens(o *listTokensOptions, _ []string) error {
	list, err := c.api.Tokens(c.ctx, o.allUsers)
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "ID NAME OWNER CREATOR EXPIRES USED PERMISSIONS"}
	for _, token := range list.Tokens {
		permissions := cmp.Or(strings.Join(token.Permissions, "; "), "(session)")
		if token.Suspended != "" {
			permissions = "suspended: " + token.Suspended
		}
		creator := cmp.Or(token.CreatedBy, token.Owner)
		t.AddRow(token.ID, token.Name, token.Owner, creator, formatDay(token.ExpiresAt), cmp.Or(token.LastUsed, "never"), permissions)
	}

	if o.allUsers {
		return c.printList(list, t, "There are no tokens.")
	}

	// Without this note, an administrator would take the list for that of the whole cluster.
	if err := c.printList(list, t, "You have no tokens."); err != nil || c.output != "" {
		return err
	}
	c.suggest("List those of all users: %s   See which tokens and certificates expire next: %s", c.commandf("token list --all-users"),
		c.commandf("cluster"))
	return nil
}

// revokeToken implements stadion token revoke.
func (c *invocation) revokeToken(args []string) error {
	id, err := c.resolveTokenID(args[0])
	if err != nil {
		return err
	}
	token, err := c.api.RevokeToken(c.ctx, id)
	if err != nil {
		return err
	}
	c.out.PrintLine("Revoked the token %s (%s) of %s.", token.Name, token.ID, token.Owner)
	return nil
}

// resolveTokenID returns the ID of the token that ref refers to. The ref argument is a token ID, the name of a token of the
// user or of a service account, or the complete secret token.
func (c *invocation) resolveTokenID(ref string) (string, error) {
	if id, ok := auth.ParseTokenID(ref); ok {
		return id, nil
	}
	// Reject a truncated token, because part of its secret would otherwise be sent in the URL.
	if auth.MaskTokens(ref) != ref {
		return "", exitErrorf(exitUsage, "The token is incomplete. Use its ID, which is the part between the underscores.")
	}

	matches, err := c.findTokens(ref)
	if err != nil {
		return "", err
	}

	var choices []string
	for _, token := range matches {
		if token.ID == ref {
			return ref, nil
		}
		choices = append(choices, token.ID+" ("+token.Owner+")")
	}

	switch len(matches) {
	case 0:
		return "", exitErrorf(exitFailed, `There is no token with this ID or name. The token of a service account requires the `+
			`permission "tokens", and that of another user also requires its ID.`).
			withHint("List them: %s", c.commandf("token list --all-users"))
	case 1:
		return matches[0].ID, nil
	}
	return "", exitErrorf(exitUsage, "Several tokens are named %s. Use one of their IDs, oldest first: %s", ref,
		strings.Join(choices, ", "))
}

// findTokens returns the tokens that an ID or a name may refer to. A name never selects the token of another user, because names
// such as "laptop" are common.
func (c *invocation) findTokens(ref string) ([]types.Token, error) {
	own, err := c.api.Tokens(c.ctx, false)
	if err != nil {
		return nil, err
	}

	all, err := c.api.Tokens(c.ctx, true)
	if isKind(err, core.Forbidden) {
		all = own
	} else if err != nil {
		return nil, err
	}

	var matches []types.Token
	for _, token := range all.Tokens {
		isOwn := slices.ContainsFunc(own.Tokens, func(t types.Token) bool { return t.ID == token.ID })
		isOfServiceAccount := token.CreatedBy != ""
		isSelectedByName := token.Name == ref && (isOwn || isOfServiceAccount)
		if token.ID == ref || isSelectedByName {
			matches = append(matches, token)
		}
	}
	return matches, nil
}

// whoAmI implements stadion context show. It also works for a user without permissions, who cannot read the cluster's status.
func (c *invocation) whoAmI([]string) error {
	if err := c.connect(); err != nil && !isKind(err, core.Forbidden) {
		return err
	}

	user, err := c.api.WhoAmI(c.ctx)
	if err != nil {
		return err
	}

	if c.output != "" {
		return c.printResponse(user, user.Name)
	}

	t := &terminal.Table{}
	t.AddRow("user", cmp.Or(user.Name, "anonymous"))
	t.AddRow("method", user.Method)
	if token := user.Token; token != nil {
		t.AddRow("token", token.Name+" ("+token.ID+"), expires on "+formatDay(token.ExpiresAt))
	}
	if len(user.Groups) > 0 {
		t.AddRow("groups", strings.Join(user.Groups, ", "))
	}
	t.AddRow("permissions", cmp.Or(strings.Join(user.Permissions, "; "), "none"))
	c.out.PrintTable(t)
	return nil
}
