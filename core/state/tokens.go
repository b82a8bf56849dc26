package state

import (
	"cmp"
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// The limits of the token table. API tokens and sessions are counted separately, so that one kind cannot use up the
// limit of the other.
const (
	MaxTokens           = 10000 // maximum number of API tokens, and separately of sessions, of all users
	MaxTokensPerOwner   = 100   // maximum number of API tokens of one user
	MaxSessionsPerOwner = 20    // at this limit, a new login replaces the user's oldest session
)

// Account is the kind of a user's account. Users with the same name but different kinds of account are different users.
type Account string

// The kinds of account.
const (
	AccountLocal    Account = ""        // a user with a password
	AccountExternal Account = "sso"     // a user of the identity provider
	AccountService  Account = "service" // a service account, which has only API tokens
)

// Token is an API token or a login session. It does not contain the secret.
type Token struct {
	ID        string  `json:"id"`
	Hash      string  `json:"hash"` // SHA-256 of the whole token, in hex
	IsSession bool    `json:"session,omitempty"`
	Name      string  `json:"name"`
	Owner     string  `json:"owner"`
	Account   Account `json:"account,omitempty"` // the owner's kind of account
	CreatedBy string  `json:"createdBy,omitempty"`
	// Permissions restricts what an API token may do. Each entry has the form "PERMISSION[,PERMISSION…] [/ID]".
	Permissions []string       `json:"permissions,omitempty"`
	CreatedAt   core.Timestamp `json:"createdAt"`
	ExpiresAt   core.Timestamp `json:"expiresAt"`
	// LastUsedDay is midnight UTC of the day of the last use. It is 0 if the token has never been used.
	LastUsedDay core.Timestamp `json:"lastUsedDay,omitempty"`
}

// IsOwnedBy reports whether the token belongs to a user.
func (t *Token) IsOwnedBy(name string, account Account) bool {
	return t.Owner == name && t.Account == account
}

// Login is the last login of a user of the identity provider. It is stored for as long as the user has a token.
type Login struct {
	At     core.Timestamp `json:"at"`
	Groups []string       `json:"groups,omitempty"`
}

// TableToken holds the API tokens and sessions, by ID.
var TableToken = declareTable("tokens", schema[*Token]{
	key:  func(t *Token) string { return t.ID },
	load: func(s *State, key string, t *Token) { ordered.Put(&s.tokens, key, t) },
	rows: func(v *View, add func(string, *Token)) { addAll(&v.tokens, add) },
})

// TableLogin holds the last login of each user of the identity provider, by user name.
var TableLogin = declareTable("logins", schema[*Login]{
	load: func(s *State, key string, l *Login) { ordered.Put(&s.logins, key, l) },
	rows: func(v *View, add func(string, *Login)) { addAll(&v.logins, add) },
})

// Token returns the token with the given ID. The token may have expired.
func (v *View) Token(id string) (*Token, bool) { return ordered.Get(&v.tokens, id) }

// Tokens iterates over all tokens, ordered by ID. The result may include expired tokens.
func (v *View) Tokens() iter.Seq[*Token] { return valuesWithPrefix(&v.tokens, "") }

// Login returns the last login of a user of the identity provider.
func (v *View) Login(user string) (*Login, bool) { return ordered.Get(&v.logins, user) }

// TokenChange is an AddToken, a RevokeToken or a RecordTokenUse.
type TokenChange interface {
	// Apply makes the change. If it returns an error, it has changed nothing except for removing expired tokens.
	Apply(s *State) error
}

// AddToken stores a new token. For a session, it also stores the owner's login.
type AddToken struct {
	Token  Token
	Groups []string // for a session: the owner's groups at the identity provider
}

// RevokeToken deletes the token with the given ID, if it exists.
type RevokeToken struct{ ID string }

// RecordTokenUse stores the day on which a token was last used. It does nothing if the token no longer exists.
type RecordTokenUse struct {
	ID  string
	Day core.Timestamp
}

// Apply implements TokenChange. It returns a core.Conflict error if a limit has been reached.
func (c AddToken) Apply(s *State) error {
	t := c.Token
	s.RemoveExpiredTokens(t.CreatedAt)

	var total int
	var owned []*Token
	for other := range s.Tokens() {
		if other.IsSession != t.IsSession {
			continue
		}
		total++
		if other.IsOwnedBy(t.Owner, t.Account) {
			owned = append(owned, other)
		}
	}

	_, isTaken := s.Token(t.ID)
	switch {
	case isTaken:
		return core.Errorf(core.Conflict, "The token ID %s is already in use. Try again.", t.ID)
	case t.IsSession && len(owned) >= MaxSessionsPerOwner:
		oldest := slices.MinFunc(owned, func(a, b *Token) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
		s.removeToken(oldest.ID)
	case t.IsSession && total >= MaxTokens:
		return core.Errorf(core.Conflict, "The limit of %d sessions has been reached. Try again later, or ask an "+
			"administrator to revoke sessions.", MaxTokens)
	case len(owned) >= MaxTokensPerOwner:
		return core.Errorf(core.Conflict, "%s has reached the limit of %d API tokens. Revoke the tokens that are no "+
			"longer needed.", t.Owner, MaxTokensPerOwner)
	case total >= MaxTokens:
		return core.Errorf(core.Conflict, "The limit of %d API tokens has been reached. Revoke the tokens that are no "+
			"longer needed.", MaxTokens)
	}

	s.putToken(&t)
	if t.IsSession {
		login := &Login{At: t.CreatedAt, Groups: c.Groups}
		ordered.Put(&s.logins, t.Owner, login)
		s.record(TableLogin, t.Owner, login)
	}
	return nil
}

// Apply implements TokenChange.
func (c RevokeToken) Apply(s *State) error {
	s.removeToken(c.ID)
	s.removeUnusedLogins()
	return nil
}

// Apply implements TokenChange.
func (c RecordTokenUse) Apply(s *State) error {
	if t, ok := s.Token(c.ID); ok && t.LastUsedDay < c.Day {
		used := *t
		used.LastUsedDay = c.Day
		s.putToken(&used)
	}
	return nil
}

// RemoveExpiredTokens deletes the tokens that have expired, and the logins of users who then have no token left.
func (s *State) RemoveExpiredTokens(now core.Timestamp) {
	var expired []string
	for t := range s.Tokens() {
		if t.ExpiresAt <= now {
			expired = append(expired, t.ID)
		}
	}

	for _, id := range expired {
		s.removeToken(id)
	}
	if len(expired) > 0 {
		s.removeUnusedLogins()
	}
}

func (s *State) putToken(t *Token) {
	ordered.Put(&s.tokens, t.ID, t)
	s.record(TableToken, t.ID, t)
}

func (s *State) removeToken(id string) {
	if _, had := ordered.Delete(&s.tokens, id); had {
		s.record(TableToken, id, nil)
	}
}

// removeUnusedLogins deletes the logins of users who have no token.
func (s *State) removeUnusedLogins() {
	hasToken := make(map[string]bool, ordered.Len(&s.logins))
	for t := range s.Tokens() {
		if t.Account == AccountExternal {
			hasToken[t.Owner] = true
		}
	}

	for _, user := range ordered.Keys(&s.logins) {
		if !hasToken[user] {
			ordered.Delete(&s.logins, user)
			s.record(TableLogin, user, nil)
		}
	}
}

// AddMissingTokens stores the tokens and logins that only a backup has.
func (s *State) AddMissingTokens(backup *View) {
	for t := range backup.Tokens() {
		if _, exists := s.Token(t.ID); !exists {
			s.putToken(t)
		}
		login, hasLogin := backup.Login(t.Owner)
		if _, exists := s.Login(t.Owner); hasLogin && !exists {
			ordered.Put(&s.logins, t.Owner, login)
			s.record(TableLogin, t.Owner, login)
		}
	}
}
