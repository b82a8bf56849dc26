package options

import (
	"strings"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/marathonapi/sso"
)

// ssoOptions returns the settings of single sign-on, or nil if it is not configured.
func ssoOptions(f *flags.Values) (*server.SSO, error) {
	o := f.SSO
	o.RedirectURL = externalURL(f, sso.CallbackPath)

	hasClient := o.ClientID != "" || o.ClientSecretFile != ""
	switch {
	case o.Issuer == "" && hasClient:
		return nil, server.Errorf(server.ExitFlag, "single sign-on requires --oidc_issuer; set it, or remove --oidc_client_id and "+
			"--oidc_client_secret_file")
	case o.Issuer == "":
		return nil, nil
	case o.ClientID == "":
		return nil, server.Errorf(server.ExitFlag, "--oidc_issuer requires --oidc_client_id")
	case o.UsernameClaim == "" || o.GroupsClaim == "":
		return nil, server.Errorf(server.ExitFlag, "--oidc_username_claim and --oidc_groups_claim must not be empty")
	case f.Access.PermissionsFile == "":
		return nil, server.Errorf(server.ExitFlag, "--oidc_issuer requires --http_permissions_file")
	case o.RedirectURL != "" && !strings.HasPrefix(o.RedirectURL, "https://"):
		return nil, server.Errorf(server.ExitFlag, "invalid value of --external_url: expected https://HOST[/PREFIX], because "+
			"single sign-on requires TLS")
	}
	return &o, nil
}
