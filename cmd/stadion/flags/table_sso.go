package flags

import "stadion/marathonapi/sso"

func ssoFlags(s *Settings) Group {
	return Group{Name: "Single sign-on", Flags: []Flag{
		StringVar(&s.SSO.Issuer, "oidc_issuer", "",
			"URL of the OpenID Connect provider. It enables single sign-on and requires --http_permissions_file; see "+
				"/docs/single-sign-on").Check(sso.CheckProviderURL),
		StringVar(&s.SSO.ClientID, "oidc_client_id", "", "ID of the client that is registered with the provider"),
		StringVar(&s.SSO.ClientSecretFile, "oidc_client_secret_file", "",
			"File that contains the client secret; reloaded when it changes (default: a public client without a "+
				"secret)"),
		StringVar(&s.SSO.UsernameClaim, "oidc_username_claim", "email",
			"Claim that contains the user name. The claim email must be verified"),
		StringVar(&s.SSO.GroupsClaim, "oidc_groups_claim", "groups",
			"Claim that contains the user's groups, which the permissions file names as @sso:NAME"),
	}}
}
