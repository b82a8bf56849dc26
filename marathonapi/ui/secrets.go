package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// secretsPage is the template data for the list of stored secrets.
type secretsPage struct {
	Secrets []types.Secret
	Matches int           // number of secrets on all pages
	Saved   *types.Secret // the secret that the user has just set, or nil
}

// secretForm is the template data for the form that sets a secret. It has no field for the value, so no response can contain it.
type secretForm struct {
	Path     string
	IsFixed  bool          // the URL has selected the path
	Existing *types.Secret // the secret that the form replaces, or nil
	Problem  *problem
}

// MaySetSecret reports whether to offer the form for the secret with a path, which may be empty. The API checks the permission again.
func (p *page) MaySetSecret(path string) bool {
	if path == "" {
		return false
	}
	directory := core.PathID("/" + path).Parent()
	return p.actor.Allowed(auth.Update, directory) || p.actor.Allowed(auth.Create, directory)
}

// MayDeleteSecret reports whether to offer the deletion of the secret with a path.
func (p *page) MayDeleteSecret(path string) bool {
	return p.actor.Allowed(auth.Delete, core.PathID("/"+path).Parent())
}

// serveSecrets shows the secret with a path, or all stored secrets that the user may view.
func (p *page) serveSecrets(path string) error {
	if path != "" {
		return p.serveSecret(path)
	}

	list, err := p.api.Secrets(p.r.Context())
	if err != nil {
		return err
	}

	search := strings.TrimSpace(p.Query.Get("find"))
	matches := slices.DeleteFunc(slices.Clone(list.Secrets), func(s types.Secret) bool { return !strings.Contains(s.Path, search) })

	return p.render("secrets", "Secrets", secretsPage{
		Secrets: pageOf(p, matches),
		Matches: len(matches),
		Saved:   findSecret(list, p.Query.Get("saved")),
	})
}

// secretPage is the template data for a secret with its users.
type secretPage struct {
	*types.Secret
	Users     []secretUser  // one page; those with an old value come first
	ToRestart []core.PathID // the apps on this page that keep an old value until the user restarts them
}

type secretUser struct {
	ID                   core.PathID
	IsOutdated, Restarts bool
}

func (p *page) serveSecret(path string) error {
	secret, err := p.loadSecret(path)
	if err != nil {
		return err
	}

	isOutdated := func(id core.PathID) bool {
		_, found := slices.BinarySearch(secret.Outdated, id)
		return found
	}
	ids := slices.Concat(secret.Outdated, slices.DeleteFunc(slices.Clone(secret.UsedBy), isOutdated))

	data := secretPage{Secret: secret}
	for _, id := range pageOf(p, ids) {
		user := secretUser{ID: id, IsOutdated: isOutdated(id), Restarts: slices.Contains(secret.Restarts, id)}
		data.Users = append(data.Users, user)
		if user.IsOutdated && !user.Restarts && p.May("update", id) {
			data.ToRestart = append(data.ToRestart, id)
		}
	}
	return p.render("secret", "Secret "+path, data)
}

func (p *page) loadSecret(path string) (*types.Secret, error) {
	list, err := p.api.Secrets(p.r.Context())
	if err != nil {
		return nil, err
	}
	if secret := findSecret(list, path); secret != nil {
		return secret, nil
	}
	return nil, core.Errorf(core.NotFound, "There is no stored secret with this path.")
}

// deleteSecret is the action that deletes a secret after the user has typed its name.
func deleteSecret(p *page, q *dialog, dryRun bool) error {
	if !dryRun {
		ctx := client.WithPrecondition(p.r.Context(), types.IfVersion(q.secret.UpdatedAt))
		_, err := p.api.DeleteSecret(ctx, q.secret.Path, len(q.secret.UsedBy) > 0)
		return err
	}

	secret, err := p.loadSecret(q.IDs[0])
	if err != nil {
		return err
	}

	q.secret = secret
	q.Heading = "Delete the secret " + secret.Path + "?"
	q.ConfirmText = core.PathID("/" + secret.Path).Name()
	q.Effects = []string{"Permanently deletes the value."}
	q.Digest = fmt.Sprint(secret.UpdatedAt, " ", len(secret.UsedBy)) // A new value or a new user needs a new confirmation.
	q.redirectTo = "secrets"
	if len(secret.UsedBy) == 0 {
		return nil
	}

	users := make([]string, len(secret.UsedBy))
	for n, id := range secret.UsedBy {
		users[n] = string(id)
	}
	q.Effects = append(q.Effects, "No new task of "+format.List(users, 5)+" can start, unless --secrets_dir has a file with this path.")
	q.Command = p.program() + " secret delete " + format.ShellQuote(secret.Path) + " --force"
	if directory := core.PathID("/" + secret.Path).Parent(); !p.actor.Allowed(auth.Force, directory) {
		return core.Errorf(core.Conflict, "Remove the secret from these definitions first, or ask for the force permission.")
	}
	return nil
}

func findSecret(list types.SecretList, path string) *types.Secret {
	if n := slices.IndexFunc(list.Secrets, func(s types.Secret) bool { return s.Path == path }); n >= 0 {
		return &list.Secrets[n]
	}
	return nil
}

// serveSetSecret shows and handles the form that sets a secret. It is neither a dialog nor an editor, because the script sends their
// input for previews and keeps it in the browser's history.
func (p *page) serveSetSecret(fixedPath string) error {
	p.Section = "secrets"
	path := cmp.Or(fixedPath, strings.TrimPrefix(strings.TrimSpace(p.postedValue("path")), "/"))
	form := &secretForm{IsFixed: fixedPath != ""}
	if offers.IsValidSecretPath(path) { // An invalid path may be a misplaced value.
		list, err := p.api.Secrets(p.r.Context())
		if err != nil {
			return err
		}
		form.Path, form.Existing = path, findSecret(list, path)
	}

	if p.r.Method == http.MethodPost {
		err := p.setSecret(form)
		if err == nil {
			return p.redirect("secrets" + encodeQuery(url.Values{}, []string{"saved", path}))
		}

		form.Problem = p.newProblem(err)
		if p.statusCode >= http.StatusInternalServerError {
			form.Problem.Advice = "The secret may have been saved. It is safe to save it again."
		}
	}
	return p.render("secret_form", "Set secret", form)
}

// setSecret stores the submitted value.
func (p *page) setSecret(form *secretForm) error {
	if form.Path == "" {
		return core.Errorf(core.Invalid, "The path is not valid. Use letters, digits and the characters -_.= as in shop/db.")
	}

	// The previous value cannot be restored, so the user must have seen the version that the form replaces.
	seen, current := types.IfAbsent, types.IfAbsent
	if form.Existing != nil {
		current = types.IfVersion(form.Existing.UpdatedAt)
	}
	if p.postedValue("replaces") == form.Path {
		seen = cmp.Or(types.Precondition(p.postedValue("version")), current)
	}

	switch {
	case seen == current:
	case seen == types.IfAbsent:
		return core.Errorf(core.Conflict, "The secret %s already exists. To replace it, enter the value again.", form.Path)
	case current == types.IfAbsent:
		return core.Errorf(core.Conflict, "The secret %s was deleted in the meantime. To create it, enter the value again.", form.Path)
	default:
		return core.Errorf(core.Conflict, "%s replaced the secret %s in the meantime. To replace that value, enter yours again.",
			cmp.Or(form.Existing.UpdatedBy, "Someone"), form.Path)
	}

	// A line break after a password comes from Enter or from copying. Keys and certificates need their last line break.
	value := p.postedValue("value")
	if line := strings.TrimRight(value, "\n"); !strings.Contains(line, "\n") {
		value = line
	}

	_, err := p.api.SetSecret(client.WithPrecondition(p.r.Context(), seen), form.Path, []byte(value))
	return err
}

// suggestMissingSecret makes setting the secret the primary button if an app waits for a secret that the user can set.
func (p *page) suggestMissingSecret(panel *diagnosisPanel, secrets []types.SecretUse) {
	n := slices.IndexFunc(secrets, func(s types.SecretUse) bool { return s.Problem != "" && p.MaySetSecret(s.Path) })
	if n >= 0 && panel != nil && panel.Reason == "secret" {
		path := secrets[n].Path
		if len(panel.Buttons) > 0 {
			panel.Buttons[0].IsMain = false
		}
		panel.Buttons = slices.Insert(panel.Buttons, 0, button{Label: "Set " + path, URL: "/ui/set-secret/" + path, IsMain: true})
	}
}
