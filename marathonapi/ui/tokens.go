package ui

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

type tokensPage struct {
	User      types.CurrentUser
	Tokens    []types.Token
	ShowsAll  bool // the list includes the tokens of other users
	MayCreate bool
	Matches   int // number of tokens on all pages
}

// serveTokens shows the current user and their tokens, or the tokens of all users if the URL has all=true.
func (p *page) serveTokens(string) error {
	user, err := p.api.WhoAmI(p.r.Context())
	if err != nil {
		return err
	}

	data := tokensPage{User: user, ShowsAll: p.Query.Get("all") == "true", MayCreate: p.actor.MayCreateTokens()}
	list, err := p.api.Tokens(p.r.Context(), data.ShowsAll)
	if err != nil {
		return err
	}

	rest := list.Tokens[min(p.offset(), len(list.Tokens)):]
	data.Tokens = rest[:min(types.DefaultLimit, len(rest))]
	data.Matches = len(list.Tokens)
	return p.render("tokens", "User and tokens", data)
}

// revokeToken is the action that revokes an API token or a session.
func revokeToken(p *page, q *dialog, dryRun bool) error {
	if !dryRun {
		_, err := p.api.RevokeToken(p.r.Context(), q.IDs[0])
		return err
	}

	list, err := p.api.Tokens(p.r.Context(), p.actor.AllowedOnServer(auth.Tokens))
	if err != nil {
		return err
	}
	n := slices.IndexFunc(list.Tokens, func(t types.Token) bool { return t.ID == q.IDs[0] })
	if n < 0 {
		return core.Errorf(core.NotFound, "There is no token with this ID.")
	}

	q.Heading = fmt.Sprintf("Revoke the token %s of %s?", list.Tokens[n].Name, list.Tokens[n].Owner)
	q.Effects = []string{"Requests with this token fail immediately. A revoked token cannot be reactivated."}
	return nil
}
