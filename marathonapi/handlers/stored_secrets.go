package handlers

import (
	"context"
	"io"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
	"stadion/offers"
)

const (
	maxSecretPathBytes = 255
)

// secretRoutes are the routes for stored secrets. The permissions on a secret's directory apply, because the apps in that
// directory can read the secret.
var secretRoutes = []Route{
	{
		Method: "GET", Pattern: types.SecretsPath, Produces: jsonOnly, IsExtension: true,
		Summary:  "list the stored secrets without their values (extension)",
		Response: openapi.ObjectWith("SecretList", "secrets", openapi.SchemaOf[[]types.Secret]()),
		Needs:    needFilter, handle: (*Server).listSecrets,
	},
	{
		Method: "PUT", Pattern: types.SecretsPath + "/{path+}", HasRawBody: true, Produces: jsonOnly, IsExtension: true,
		Summary: "set a secret to the exact bytes of the request body (extension)", Response: openapi.SchemaOf[types.Secret](),
		Needs: Requirement{auth.Create | auth.Update, scopeSubtree}, handle: (*Server).putSecret,
	},
	{
		Method: "DELETE", Pattern: types.SecretsPath + "/{path+}", Query: []string{"force"}, Produces: jsonOnly, IsExtension: true,
		Summary: "delete a secret (extension)", Response: openapi.SchemaOf[types.Secret](),
		Needs: Requirement{auth.Delete, scopeSubtree}, handle: (*Server).deleteSecret,
	},
	{
		Method: "GET", Pattern: types.SecretKeysPath, Produces: jsonOnly, IsExtension: true,
		Summary: "get the progress of a rotation of the key for secrets (extension)", Response: openapi.SchemaOf[types.SecretKeys](),
		Needs: needAdministrator, handle: (*Server).getSecretKeys,
	},
	{
		Method: "POST", Pattern: types.SecretKeysPath, Produces: jsonOnly, IsExtension: true,
		Summary: "start a rotation of the key for secrets (extension)", Response: openapi.SchemaOf[types.SecretKeys](),
		Needs: needAdministrator, handle: (*Server).rotateSecretKey,
	},
}

// listSecrets handles GET /v2/secrets.
func (s *Server) listSecrets(r *request) error {
	uses := s.overviewService().StoredSecretUses(&r.snap.View)
	keyIDs, _ := s.secrets.KeyIDs() // Without a key, every secret is unreadable.

	list := types.SecretList{Secrets: []types.Secret{}}
	for secret := range r.snap.Secrets("") {
		if r.caller().MayViewSecret(secret) {
			described := s.overviewService().DescribeSecret(r.caller(), secret, uses[secret.Path])
			described.IsUnreadable = !slices.Contains(keyIDs, secret.KeyID)
			described.Outdated = s.overviewService().UsersWithOldValue(r.caller(), described)
			list.Secrets = append(list.Secrets, described)
		}
	}
	return r.respond(http.StatusOK, list)
}

// secretCheck returns the precondition of a request that changes a secret.
func (r *request) secretCheck(path string) (machine.SecretCheck, error) {
	precondition, err := types.ReadPrecondition(r.Request().Header)
	return func(version core.Timestamp) error {
		current := types.IfAbsent
		if version != 0 {
			current = types.IfVersion(version)
		}
		return precondition.Check("The secret "+path, current)
	}, err
}

// putSecret handles PUT /v2/secrets/{path+}. The body is not decoded, so no error can quote it.
func (s *Server) putSecret(r *request) error {
	path, err := r.secretPath()
	if err != nil {
		return err
	}

	ctx := r.Request().Context()
	hasFile := s.secrets.HasFile(ctx, path)
	permission, change := auth.Create, "create-secret"
	if _, exists := r.snap.Secret(path); exists || hasFile {
		permission, change = auth.Update, "update-secret"
	}

	uses := s.overviewService().StoredSecretUses(&r.snap.View)[path]
	r.auditSecret(change, path)
	if err := r.caller().AuthorizeSecret(permission, path, uses); err != nil {
		return err
	}

	check, err := r.secretCheck(path)
	if err != nil {
		return err
	}
	value, err := r.readSecretValue()
	if err != nil {
		return err
	}

	resume := limits.Pause(ctx)
	encrypted, err := s.secrets.Encrypt(ctx, &r.snap.View, state.Secret{Path: path, UpdatedBy: r.author().Name()}, value)
	resume()
	if err != nil {
		return core.Errorf(core.Conflict, `Cannot store the secret: %v. "stadion cluster" shows the problems of the servers.`, err)
	}

	stored, err := submit[*state.Secret](s, r, machine.PutSecret{Secret: *encrypted, By: r.author(), Check: check})
	if err != nil {
		return err
	}

	described := s.overviewService().DescribeSecret(r.caller(), stored, uses)
	described.HasFile = hasFile
	return r.respond(http.StatusOK, described)
}

// deleteSecret handles DELETE /v2/secrets/{path+}.
func (s *Server) deleteSecret(r *request) error {
	path, err := r.secretPath()
	if err != nil {
		return err
	}

	uses := s.overviewService().StoredSecretUses(&r.snap.View)[path]
	r.auditSecret("remove-secret", path)
	if err := r.caller().AuthorizeSecret(auth.Delete, path, uses); err != nil {
		return err
	}

	secret, exists := r.snap.Secret(path)
	if !exists {
		return core.Errorf(core.NotFound, "There is no stored secret %s.", path)
	}

	described := s.overviewService().DescribeSecret(r.caller(), secret, uses)
	described.HasFile = s.secrets.HasFile(r.Request().Context(), path)
	if len(uses) > 0 {
		if !r.boolParam("force") {
			return secretInUseError(described)
		}
		if err := r.caller().AuthorizeSecret(auth.Force, path, nil); err != nil {
			return err
		}
	}

	check, err := r.secretCheck(path)
	if err != nil {
		return err
	}
	if _, err := submit[any](s, r, machine.DeleteSecret{Path: path, By: r.author(), Check: check}); err != nil {
		return err
	}
	return r.respond(http.StatusOK, described)
}

// getSecretKeys handles GET /v2/secret-keys.
func (s *Server) getSecretKeys(r *request) error {
	keyIDs, _ := s.secrets.KeyIDs() // Without a key, every secret is unreadable.
	unreadable, outdated := overview.SecretsWithoutNewestKey(r.caller(), keyIDs)
	return r.respond(http.StatusOK, types.SecretKeys{Count: len(keyIDs), Outdated: len(outdated), Unreadable: len(unreadable)})
}

// rotateSecretKey handles POST /v2/secret-keys.
func (s *Server) rotateSecretKey(r *request) error {
	resume := limits.Pause(r.ctx)
	count, err := s.secrets.RotateKey(r.ctx)
	resume()
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, types.SecretKeys{Count: count})
}

func secretInUseError(secret types.Secret) error {
	users := "a definition that you may not view"
	if len(secret.UsedBy) > 0 {
		users = overview.ListIDs(secret.UsedBy)
	}

	effect := "no new task could start"
	if secret.HasFile {
		effect = "the file with the same path would apply again"
	}
	return core.Errorf(core.Conflict, "The secret %s is used by %s, so %s. Nothing was changed.", secret.Path, users, effect)
}

// secretPath returns the path of the secret in the URL.
func (r *request) secretPath() (string, error) {
	path := r.vars["path"]
	if len(path) > maxSecretPathBytes || !offers.IsValidSecretPath(path) {
		return "", core.Errorf(core.Invalid, "The path of the secret is not valid. Use a path such as shop/db, with up to %d letters, "+
			"digits and characters -_.=", maxSecretPathBytes)
	}
	return path, nil
}

// readSecretValue returns the exact bytes of the request body.
func (r *request) readSecretValue() ([]byte, error) {
	value, err := io.ReadAll(io.LimitReader(r.Request().Body, offers.MaxSecretBytes+1))
	switch {
	case err != nil:
		return nil, bodyError(err)
	case len(value) == 0: // An empty value usually comes from an unset variable or a failed command in a pipeline.
		return nil, core.Errorf(core.Invalid, "The value of the secret is empty.")
	case len(value) > offers.MaxSecretBytes:
		return nil, core.Errorf(core.TooLarge, "The value of the secret is larger than %d KiB.", offers.MaxSecretBytes>>10)
	}
	return value, nil
}

// auditSecret adds a change of a secret to the request's audit record.
func (r *request) auditSecret(change, path string) {
	auth.AuditRecordFrom(r.Request().Context()).Add(auth.Entry{ID: state.SecretDirectory(path), Change: change, Secret: path})
}

// noSecrets is the default of Deps.Secrets.
type noSecrets struct{}

var errNoSecrets = core.Errorf(core.Conflict, "the server does not store secrets")

func (noSecrets) Encrypt(context.Context, *state.View, state.Secret, []byte) (*state.Secret, error) {
	return nil, errNoSecrets
}

func (noSecrets) KeyIDs() ([]string, error) { return nil, errNoSecrets }

func (noSecrets) RotateKey(context.Context) (int, error) { return 0, errNoSecrets }

func (noSecrets) CheckStored(context.Context, *state.View, offers.SecretSource) error { return nil }

func (noSecrets) HasFile(context.Context, string) bool { return false }
