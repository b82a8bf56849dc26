package server

import (
	"net/http"
	"os"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/cmd/stadion/installation"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/sso"
)

// accessControl holds the users and permissions of this server, and its audit log.
type accessControl struct {
	users        *reloadable[*auth.Users]
	permissions  *reloadable[*auth.Rules]
	agents       installation.Agents
	gateways     installation.Gateways
	clientSecret *reloadable[string]
	provider     *sso.Provider // nil without single sign-on
	audit        *zap.Logger
	close        func()
}

// newAccessControl reads the credentials and permissions files and opens the audit log.
func newAccessControl(o Access, log *zap.Logger) (*accessControl, error) {
	a := &accessControl{}
	var err error
	a.users, err = newReloadable("credentials",
		func() (*auth.Users, error) { return auth.ReadUsers(o.Credentials, o.CredentialsFile) },
		optionalFile(o.CredentialsFile)...)
	if err != nil {
		return nil, Errorf(ExitFlag, "%w", err)
	}

	a.permissions, err = newReloadable("permissions",
		func() (*auth.Rules, error) { return auth.ReadRules(o.PermissionsFile) }, optionalFile(o.PermissionsFile)...)
	if err != nil {
		return nil, Errorf(ExitFlag, "--http_permissions_file: %w", err)
	}

	if err := a.configureProvider(o.SSO); err != nil {
		return nil, err
	}
	a.audit, a.close, err = newAuditLogger(o.AuditFile, log)
	return a, err
}

// checkAdministrator returns an error unless some user can log in and manage all apps.
func (a *accessControl) checkAdministrator() error {
	return a.permissions.get().CheckAdministrator(a.users.get(), a.provider != nil)
}

// optionalFile returns a list that contains file, or nil if file is empty.
func optionalFile(file string) []string {
	if file == "" {
		return nil
	}
	return []string{file}
}

// newAuditLogger returns a logger that appends JSON lines to the given file. If no file is given, audit entries go to
// the process log, regardless of the log level.
func newAuditLogger(file string, log *zap.Logger) (audit *zap.Logger, closeFile func(), err error) {
	if file == "" {
		return log.Named("audit").WithOptions(zap.WrapCore(newUnfilteredCore)), func() {}, nil
	}

	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, nil, Errorf(ExitFlag, "--audit_log_file: %w", installation.ExplainSandbox(err, installation.ServerLogDir))
	}

	cfg := zap.NewProductionEncoderConfig()
	cfg.EncodeTime = zapcore.ISO8601TimeEncoder
	cfg.LevelKey = ""
	cfg.MessageKey = ""
	json := zapcore.NewCore(zapcore.NewJSONEncoder(cfg), zapcore.Lock(f), zapcore.InfoLevel)
	return zap.New(json), func() { _ = f.Close() }, nil
}

// unfilteredCore writes every entry to a core, ignoring that core's level.
type unfilteredCore struct{ zapcore.Core }

func newUnfilteredCore(c zapcore.Core) zapcore.Core { return unfilteredCore{c} }

func (unfilteredCore) Enabled(zapcore.Level) bool { return true }

func (c unfilteredCore) With(fields []zap.Field) zapcore.Core {
	return unfilteredCore{c.Core.With(fields)}
}

func (c unfilteredCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	return checked.AddCore(e, c)
}

// guard wraps the frontend and the pages of the user manual in a handler that authenticates requests and writes the
// audit log.
func (a *accessControl) guard(o Options, front *frontend) http.Handler {
	publicPaths := map[string]bool{workflows.OutputPath: true}
	if o.Access.OpenPing {
		publicPaths["/ping"] = true
	}

	guard := &auth.Guard{
		Authenticator:     func() auth.Authenticator { return a.authenticator(o, front) },
		Rules:             a.permissions.get,
		Audit:             a.audit,
		AllowedHost:       o.Access.AllowedHost,
		Mask:              o.Access.AuditMask,
		IsLeader:          front.current.Leading,
		PublicPaths:       publicPaths,
		Origins:           o.API.AllowOrigins,
		Next:              o.Manual.Wrap(front),
		ForwardUnverified: front.standby.ForwardUnverified,
		OnRejected:        front.countRejected,
		HandleUnauthorized: func(w http.ResponseWriter, r *http.Request) bool {
			return front.marathon.recoverPassword(w, r) || front.sso != nil && front.sso.HandleUnauthorized(w, r)
		},
	}

	if front.sso == nil {
		return guard
	}
	return front.sso.Wrap(guard)
}

// authenticator returns the current authenticator, or nil if authentication is disabled.
func (a *accessControl) authenticator(o Options, front *frontend) auth.Authenticator {
	passwords := auth.NewBasic(a.users.get(), o.Access.Realm)
	if front.sso != nil {
		return auth.Chain(&a.agents, &a.gateways, passwords, front.tokens, front.sso)
	}
	if passwords == nil {
		return nil
	}
	return auth.Chain(&a.agents, &a.gateways, passwords, front.tokens)
}
