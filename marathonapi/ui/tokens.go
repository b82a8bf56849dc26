package ui

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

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

	data.Tokens = pageOf(p, list.Tokens)
	data.Matches = len(list.Tokens)
	return p.render("tokens", "User and tokens", data)
}

// tokenForm is the template data for the form that creates an API token.
type tokenForm struct {
	Name, Permissions, Days, Owner string
	Created                        *types.Token // the result, with the only copy of its secret
	Problem                        *problem
	OpenedAt                       core.Timestamp
}

// tokenRetention is how long the server keeps the secret of a new token for the second request of a double click.
const tokenRetention = 5 * time.Second

// spacedCommas matches the separators in a list such as "view, update".
var spacedCommas = regexp.MustCompile(`[ \t]*,[ \t]*`)

// serveCreateToken shows and handles the form that creates an API token. It responds with the token instead of a redirect, so that
// the token appears in no URL.
func (p *page) serveCreateToken(string) error {
	value := func(name string) string { return strings.TrimSpace(p.postedValue(name)) }
	form := &tokenForm{Name: value("name"), Permissions: value("permissions"), Days: value("days"), Owner: value("owner")}
	form.OpenedAt = p.Cluster.Now
	respond := func(p *page) error {
		p.w.Header().Set("Cache-Control", "no-store")
		return p.render("token_form", "Create token", form)
	}

	if p.r.Method == http.MethodPost {
		if err := p.createToken(form); err != nil {
			form.Problem = p.newProblem(err)
		} else {
			p.repeatWith(tokenRetention, respond)
		}
	}
	return respond(p)
}

// checkTokenIsNew returns an error if a token with the form's name was created after the form was opened, as it is when the user
// reloads the result. This holds however late the reload comes, and also after a change of the leader.
func (p *page) checkTokenIsNew(form *tokenForm) error {
	openedAt, err := core.ParseTimestamp(p.postedValue("opened"))
	if err != nil {
		openedAt = p.Cluster.Now
	}

	list, err := p.api.Tokens(p.r.Context(), form.Owner != "" && p.actor.AllowedOnServer(auth.Tokens))
	if err != nil {
		return err
	}

	isFromThisForm := func(t types.Token) bool {
		return t.Name == form.Name && t.CreatedAt >= openedAt && (form.Owner == "" || t.Owner == form.Owner)
	}
	if slices.ContainsFunc(list.Tokens, isFromThisForm) {
		return core.Errorf(core.Conflict, "The token %s was already created, and cannot be shown again. "+
			"If you have not copied it, revoke it and create another.", form.Name)
	}
	return nil
}

func (p *page) createToken(form *tokenForm) error {
	if err := p.checkTokenIsNew(form); err != nil {
		return err
	}

	request := types.TokenRequest{Name: form.Name, Owner: form.Owner}
	for line := range strings.Lines(spacedCommas.ReplaceAllString(form.Permissions, ",")) {
		if line = strings.TrimSpace(line); line != "" {
			request.Permissions = append(request.Permissions, line)
		}
	}

	if form.Days != "" {
		days, err := strconv.Atoi(form.Days)
		if err != nil {
			return core.Errorf(core.Invalid, "Enter the days as a whole number, such as 90.")
		}
		request.Days = &days
	}

	token, err := p.api.CreateToken(p.r.Context(), request)
	if err != nil {
		return err
	}
	form.Created = &token
	return nil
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
	if p.actor != nil && p.actor.Identity.Token != nil && p.actor.Identity.Token.ID == q.IDs[0] {
		q.Effects = append(q.Effects, "This is your current session, so you will be logged out.")
	}
	return nil
}
