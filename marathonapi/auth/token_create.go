package auth

import (
	"context"
	"fmt"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/lazyregexp"
	"stadion/core/state"
)

const (
	// DefaultTokenDays is the lifetime of an API token if the request to create it specifies no lifetime. If the
	// server's maximum lifetime is shorter, that maximum is used instead.
	DefaultTokenDays = 90

	maxTokenPermissionBytes = 4 << 10 // maximum total size of one token's permissions
	controllerPrefix        = core.ControllerPrefix
)

var (
	validTokenName      = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	validServiceAccount = lazyregexp.New(`^[a-z0-9][a-z0-9-]{0,31}:[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
)

// TokenSpec describes an API token to create.
type TokenSpec struct {
	Name        string
	Owner       string // name of a service account; if empty, the actor owns the token
	Days        *int   // nil selects the default
	Permissions []string
}

// CreateAPIToken creates an API token on behalf of an actor. It returns the token, which cannot be retrieved later, and
// its stored row.
func (s *TokenService) CreateAPIToken(ctx context.Context, a *Actor, spec TokenSpec) (string, *state.Token, error) {
	if err := a.checkMayCreateTokens(); err != nil {
		return "", nil, err
	}

	t := state.Token{Name: spec.Name, Owner: strings.Clone(a.Name), Account: a.Identity.Account}
	owner := a
	if spec.Owner != "" && spec.Owner != a.Name {
		if !a.AllowedOnServer(Tokens) {
			return "", nil, core.Errorf(core.Forbidden, `Creating a token for a service account requires the permission "tokens".`)
		}

		t.CreatedBy = t.Owner
		t.Owner = spec.Owner
		t.Account = state.AccountService
		owner = a.allRules.ActorOf(Identity{Name: t.Owner, Account: t.Account})
		if !validServiceAccount.MatchString(spec.Owner) || strings.HasPrefix(spec.Owner, controllerPrefix) {
			return "", nil, core.NewValidationError("/owner", "must be a service account of the form PREFIX:NAME, such as "+
				"bot:deploy; the prefix stadion is reserved")
		}
	}

	var violations core.Violations
	if !validTokenName.MatchString(spec.Name) {
		violations.Add("/name", "must have 1 to 64 letters, digits, dots, underscores or hyphens, and start with a letter or digit")
	}

	days := min(DefaultTokenDays, s.MaxDays)
	if spec.Days != nil {
		days = *spec.Days
	}
	if days < 1 || days > s.MaxDays {
		violations.Add("/days", fmt.Sprintf("must be between 1 and %d (--token_max_days)", s.MaxDays))
	}

	t.Permissions = normalizePermissions(owner, spec.Permissions, &violations)
	if err := violations.Err(core.ValidationFailedMessage); err != nil {
		return "", nil, err
	}

	return s.add(ctx, state.AddToken{Token: t}, time.Duration(days)*day)
}

// MayCreateTokens reports whether the actor logged in with a password or has a session. Other credentials cannot create
// API tokens. Otherwise, an attacker could use a stolen token to create a new token that remains valid after the stolen
// token has expired or been revoked.
func (a *Actor) MayCreateTokens() bool {
	return a != nil && (a.Identity.Method == MethodPassword || a.Identity.Method == MethodSession)
}

func (a *Actor) checkMayCreateTokens() error {
	switch {
	case a == nil || a.Identity.Method == "":
		return core.Errorf(core.Conflict, "API tokens require authentication. Start the servers with "+
			"--http_credentials_file or with single sign-on.")
	case !a.MayCreateTokens():
		return core.Errorf(core.Forbidden, "A token cannot create other tokens. Log in with a password or with single sign-on.")
	}
	return nil
}

// normalizePermissions validates the permissions of a new token and returns them without redundant white space. If the
// owner has none of the permissions in an entry, the entry is probably a mistake and is reported as a violation.
func normalizePermissions(owner *Actor, entries []string, violations *core.Violations) (normalized []string) {
	if len(entries) == 0 {
		violations.Add("/permissions", `must list at least one permission, such as "view,update /shop"`)
		return nil
	}
	if len(strings.Join(entries, ",")) > maxTokenPermissionBytes {
		violations.Add("/permissions", fmt.Sprintf("must not exceed %d bytes; grant permissions on groups instead of apps",
			maxTokenPermissionBytes))
		return nil
	}

	for n, entry := range entries {
		path := fmt.Sprintf("/permissions(%d)", n)
		restricted := *owner
		restricted.restrictTo([]string{entry})
		if _, err := parseTokenPermission(entry); err != nil {
			violations.Add(path, err.Error())
		} else if !restricted.HasAny() {
			violations.Add(path, fmt.Sprintf("%s has none of these permissions; grant them in the permissions file first",
				owner.Name))
		}
		normalized = append(normalized, strings.Join(strings.Fields(entry), " "))
	}
	return normalized
}

// Owns reports whether a token belongs to the actor. An actor that authenticated with an API token owns only that
// token, because an API token gives no control over its owner's other credentials.
func (a *Actor) Owns(t *state.Token) bool {
	switch {
	case a == nil || a.Identity.Method == "":
		return false
	case a.Identity.Method == MethodAPIToken:
		return a.Identity.Token.ID == t.ID
	}
	return t.IsOwnedBy(a.Name, a.Identity.Account)
}

// MayManage reports whether the actor may see and revoke a token.
func (a *Actor) MayManage(t *state.Token) bool { return a.Owns(t) || a.AllowedOnServer(Tokens) }
