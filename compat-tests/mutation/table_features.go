package main

const (
	importer   = "./cmd/stadion/takeover/importer"
	kubernetes = "./offers/kubernetes"
	proxy      = "./marathonapi/gateway/proxy"
	secrets    = "./leader/secrets"
	routing    = "./marathonapi/routing"
	sso        = "./marathonapi/sso"
	takeover   = "./cmd/stadion/takeover"
	watch      = "./marathonapi/gateway/watch"
)

// routed lists bugs in the gateway that bypass an app's access restrictions, drop its routes, or lose or repeat its requests.
var routed = []mutation{
	{"accept a gateway password with any user name", "gateway", "marathonapi/gateway/proxy/passwords.go",
		"correct && isEqualSecret(user, required.User)", `correct && user != ""`, []string{proxy}},
	{"accept any gateway password after a correct one", "gateway", "marathonapi/gateway/proxy/passwords.go",
		"accepted != nil && subtle.ConstantTimeCompare(accepted[:], digest[:]) == 1",
		"accepted != nil", []string{proxy}},
	{"forward a path that leaves its route", "gateway", "marathonapi/gateway/proxy/http.go",
		"case d.leavesRoute:", "case false:", []string{proxy}},
	{"forward an encoded path of another route", "gateway", "marathonapi/gateway/proxy/decision.go",
		"s.routes.paths[i].mayMatch(r)", "s.routes.paths[i].alwaysMatches(r)", []string{proxy}},
	{"serve clients outside the allowed networks", "gateway", "marathonapi/gateway/proxy/http.go",
		"case !x.isClientAllowed():", "case false:", []string{proxy}},
	{"trust X-Forwarded-Proto from every client", "gateway", "marathonapi/gateway/proxy/http.go",
		"(x.trusted && x.claimsHTTPS())", "x.claimsHTTPS()", []string{proxy}},
	{"reuse connections to an app by default", "gateway", "marathonapi/gateway/proxy/send.go",
		"x.pool.Reuse == routing.ReuseAllowed", "x.pool.Reuse != routing.ReuseForbidden", []string{proxy}},
	{"repeat a request on every idle connection", "gateway", "marathonapi/gateway/proxy/send.go",
		"if x.hasTakenConn {", "if false {", []string{proxy}},
	{"cancel a request whose client has half-closed", "gateway", "marathonapi/gateway/proxy/exchange.go",
		"context.WithoutCancel(x.request.Context())", "x.request.Context()", []string{proxy}},
	{"serve a route whose restriction cannot be applied", "gateway", "marathonapi/routing/labels.go",
		"s.backend.DenyAll = true", "s.backend.DenyAll = false", []string{routing}},
	{"let Traefik's labels bypass a restriction", "gateway", "marathonapi/routing/labels.go",
		"p.closeBypassingSegments(ports)", "_ = ports", []string{routing}},
	{"drop most targets after one short listing", "gateway", "marathonapi/gateway/watch/retention.go",
		"isSuspicious := 2*omittedCount > known", "isSuspicious := omittedCount > known", []string{watch}},
}

// owned lists bugs in the Kubernetes driver that destroy or expose objects, or that allow two schedulers.
var owned = []mutation{
	{"delete the pods of other installations", "Kubernetes", "offers/kubernetes/writer.go",
		"if !w.d.owns(found) {", "if false {", []string{kubernetes}},
	{"delete the claims of other installations", "Kubernetes", "offers/kubernetes/claims.go",
		`if claim.Labels[translate.LabelFramework] != w.d.framework { return errNameTaken("PersistentVolumeClaim", name) } return write(`,
		"return write(", []string{kubernetes}},
	{"delete claims after losing the leadership", "Kubernetes", "offers/kubernetes/claims.go",
		"err := w.d.writeAsLeader(ctx, change)",
		"err := change(ctx)", []string{kubernetes}},
	{"let an app mount the Secret of another app", "Kubernetes", "offers/kubernetes/translate/volume.go",
		"if strings.HasPrefix(object, offers.AppSecretPrefix) {", "if false {", []string{kubernetes}},
	{"allow host paths in restricted mode", "Kubernetes", "offers/kubernetes/translate/restricted.go",
		"if v.HostPath != nil {", "if false {", []string{kubernetes + "/translate"}},
	{"keep leading after losing the Lease", "Kubernetes", "offers/kubernetes/lease.go",
		"return &replacedError{leaseHolder(current)}", "return nil", []string{kubernetes}},
}

// transferred lists bugs in the takeover and its revert that lose tasks or volumes, or that cut off Marathon's clients.
var transferred = []mutation{
	{"take over with a short failover timeout", "takeover", "cmd/stadion/takeover/inspect.go",
		"r.report.Err(), shortTimeout)", "r.report.Err(), errors.Unwrap(shortTimeout))", []string{takeover}},
	{"take over at a loopback address", "takeover", "cmd/stadion/takeover/inspect.go",
		"if isLoopback(address) && !isLoopback(p.Address) {", "if false {", []string{takeover}},
	{"revert although volumes would be destroyed", "takeover", "cmd/stadion/takeover/revert_plan.go",
		"if n := len(p.destroyedVolumes); n > 0 {",
		"if n := len(p.destroyedVolumes); n > 1 {", []string{takeover}},
	{"revert to volumes with outdated data", "takeover", "cmd/stadion/takeover/revert_plan.go",
		"if n := len(p.outdatedVolumes); n > 0 {", "if n := len(p.outdatedVolumes); n > 1 {", []string{takeover}},
	{"import no volumes of stopped instances", "takeover", "cmd/stadion/takeover/importer/tasks.go",
		"if !i.IsLaunched() && i.Reservation == nil {", "if !i.IsLaunched() {", []string{importer}},
	{"import the state without its framework ID", "takeover", "cmd/stadion/takeover/importer/importer.go",
		"b.state.SetFrameworkID(core.Mesos, info.FrameworkID)", "", []string{importer}},
}

// concealed lists bugs that expose secrets or keep them in use after they were withdrawn.
var concealed = []mutation{
	{"follow links out of the secrets directory", "secrets", "leader/secrets/files.go",
		"root.OpenFile(path,", `os.OpenFile(string(f)+"/"+path,`, []string{secrets}},
	{"keep using a withdrawn secret", "secrets", "leader/secrets/cache.go",
		"if !usesCachedValue {", "if !hasValue {", []string{secrets}},
	{"use a stale secret forever", "secrets", "leader/secrets/cache.go",
		"if now.Sub(e.readAt) < c.cfg.Stale {", "if true {", []string{secrets}},
	{"keep a value that changed during its read", "secrets", "leader/secrets/cache.go",
		"e.isReadOutdated = e.isPending", "", []string{secrets}},
	{"report a wrong key as a damaged secret", "secrets", "leader/secrets/key.go",
		"if secret.KeyID != k.ID {", "if false {", []string{secrets}},
	{"give an app the secrets of other groups", "secrets", "offers/secret_source.go",
		"return owner.IsWithin(s.directory())", "return true", []string{offers}},
	{"launch stored apps with foreign secrets", "secrets", "offers/secret_policy.go",
		"(isNew || !isKubernetes)", "isNew", []string{offers}},
	{"put secrets into process arguments", "secrets", "offers/secret_policy.go",
		`isOnMesos && !p.AllowsProcessArguments`, "false", []string{offers}},
}

// signedOn lists bugs in single sign-on that let a user or a site act as another user.
var signedOn = []mutation{
	{"accept expired ID tokens", "sign-on", "marathonapi/sso/claims.go",
		"if now.After(validUntil) {", "if false {", []string{sso}},
	{"accept ID tokens for another audience", "sign-on", "marathonapi/sso/provider.go",
		"SkipExpiryCheck: true", "SkipExpiryCheck: true, SkipClientIDCheck: true", []string{sso}},
	{"accept unverified email addresses", "sign-on", "marathonapi/sso/claims.go",
		`p.cfg.UsernameClaim != "email" || isVerified`,
		`p.cfg.UsernameClaim != "email" || isVerified || claims.has("email_verified")`, []string{sso}},
	{"redeem the code of another login", "sign-on", "marathonapi/sso/grants.go",
		"u.nonce != nonceFor(oauth2.S256ChallengeFromVerifier(codeVerifier))", `u.nonce == ""`, []string{sso}},
	{"accept session cookies from sibling hosts", "sign-on", "marathonapi/sso/origin.go",
		`return site == "same-origin"`, `return site != "cross-site"`, []string{sso}},
	{"finish a login without checking its state", "sign-on", "marathonapi/sso/browser.go",
		`[]byte(query.Get("state"))`, "[]byte(state)", []string{sso}},
}
