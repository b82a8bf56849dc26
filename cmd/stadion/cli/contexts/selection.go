package contexts

import (
	"cmp"
	"os"
	"strings"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
)

// DefaultServer is the URL that Resolve returns if nothing selects a server.
const DefaultServer = "http://127.0.0.1:8080"

// Selection holds the values of the flags that select a server. All of them are optional.
type Selection struct {
	URLs    string // --server: comma-separated URLs, which may contain credentials
	Context string // --context
	CAFile  string // --ca-file
}

// Resolve returns the endpoint to connect to. In order of precedence, it uses --server, --context, the environment, the
// current context and localhost. Its errors have the type *UsageError.
//
// A saved password or token is sent only to the server that it was saved for. A token in the environment takes
// precedence over other credentials, unless the user has set --context or put credentials in the URL.
func (s Selection) Resolve() (e Endpoint, err error) {
	cfg, err := ReadConfig()
	if err != nil {
		return e, err
	}

	acceptsEnvToken := s.Context == ""
	urls := cmp.Or(s.URLs, ServerFromEnv())
	usesCurrentContext := urls == "" && cfg.Current != ""
	switch {
	case s.URLs != "" && s.Context != "":
		err = usageErrorf("--server and --context cannot be used together.")
	case s.Context != "" || usesCurrentContext:
		e, err = cfg.Lookup(cmp.Or(s.Context, cfg.Current))
	default:
		e, err = ParseEndpoint(cmp.Or(urls, DefaultServer))
		acceptsEnvToken = e.User == ""
		if e.User == "" {
			e.User, e.Password = os.Getenv("STADION_USER"), os.Getenv("STADION_PASSWORD")
		}
		if name := cfg.NameForServer(e.Server); name != "" && e.User == "" {
			e = cfg.Contexts[name]
		}
	}
	e.CAFile = cmp.Or(s.CAFile, e.CAFile)
	if err != nil || !acceptsEnvToken {
		return e, err
	}

	token, err := tokenFromEnv()
	if token != "" {
		e = Endpoint{Server: e.Server, CAFile: e.CAFile, Token: token}
	}
	return e, err
}

// ServerFromEnv returns the URLs in STADION_URL or MARATHON_URL, or "" if neither is set.
func ServerFromEnv() string { return cmp.Or(os.Getenv("STADION_URL"), os.Getenv("MARATHON_URL")) }

// tokenFromEnv returns the token in STADION_TOKEN or in the file that STADION_TOKEN_FILE names, or "" if neither is set.
func tokenFromEnv() (string, error) {
	token := strings.TrimSpace(os.Getenv("STADION_TOKEN"))
	read := client.TokenFromFile(os.Getenv("STADION_TOKEN_FILE"))
	switch {
	case read == nil:
		return token, nil
	case token != "":
		return "", usageErrorf("STADION_TOKEN and STADION_TOKEN_FILE cannot be used together.")
	}

	token, err := read()
	if err != nil {
		return "", usageErrorf("Cannot use STADION_TOKEN_FILE: %s", auth.MaskTokens(err.Error()))
	}
	return token, nil
}
