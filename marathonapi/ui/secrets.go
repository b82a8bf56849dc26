package ui

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/auth"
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

// MaySetSecret reports whether to offer the form for the secret with a path, which may be empty. The API has the last word.
func (p *page) MaySetSecret(path string) bool {
	if path == "" {
		return false
	}
	directory := core.PathID("/" + path).Parent()
	return p.actor.Allowed(auth.Update, directory) || p.actor.Allowed(auth.Create, directory)
}

// serveSecrets shows the stored secrets that the user may view.
func (p *page) serveSecrets(string) error {
	list, err := p.api.Secrets(p.r.Context())
	if err != nil {
		return err
	}

	search := strings.TrimSpace(p.Query.Get("find"))
	matches := slices.DeleteFunc(slices.Clone(list.Secrets), func(s types.Secret) bool { return !strings.Contains(s.Path, search) })
	rest := matches[min(p.offset(), len(matches)):]

	return p.render("secrets", "Secrets", secretsPage{
		Secrets: rest[:min(types.DefaultLimit, len(rest))],
		Matches: len(matches),
		Saved:   findSecret(list, p.Query.Get("saved")),
	})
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
	list, err := p.api.Secrets(p.r.Context())
	if err != nil {
		return err
	}

	path := cmp.Or(fixedPath, strings.TrimPrefix(strings.TrimSpace(p.postedValue("path")), "/"))
	form := &secretForm{IsFixed: fixedPath != "", Existing: findSecret(list, path)}
	if offers.IsValidSecretPath(path) { // An invalid path may be a misplaced value.
		form.Path = path
	}

	if p.r.Method == http.MethodPost {
		err = p.setSecret(form)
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

	// The previous value cannot be restored, so the user must have seen that there is one.
	if form.Existing != nil && p.postedValue("replaces") != form.Path {
		return core.Errorf(core.Conflict, "The secret %s already exists. To replace it, enter the value again.", form.Path)
	}

	// A line break after a password comes from Enter or from copying. Keys and certificates need their last line break.
	value := p.postedValue("value")
	if line := strings.TrimRight(value, "\n"); !strings.Contains(line, "\n") {
		value = line
	}

	_, err := p.api.SetSecret(p.r.Context(), form.Path, []byte(value))
	return err
}

// suggestMissingSecret makes setting the secret the primary button if an app waits for a secret that the user can set.
func (p *page) suggestMissingSecret(panel *diagnosisPanel, secrets []types.SecretUse) {
	n := slices.IndexFunc(secrets, func(s types.SecretUse) bool { return s.Problem != "" && p.MaySetSecret(s.Path) })
	if n >= 0 && panel != nil && panel.Reason == "secret" {
		path := secrets[n].Path
		panel.Buttons = slices.Insert(panel.Buttons, 0, button{Label: "Set " + path, URL: "/ui/set-secret/" + path})
	}
}
