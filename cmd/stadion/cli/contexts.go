package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/atomicfile"
	"stadion/core/format"
	"stadion/core/textfile"
	"stadion/core/yamlfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	defaultServer = "http://127.0.0.1:8080"
	userAgent     = "stadion/cli" // identifies CLI changes in the history
)

// endpoint holds a cluster's address and credentials. A context is a named endpoint.
type endpoint struct {
	Server   string `yaml:"server"` // comma-separated URLs without credentials
	User     string `yaml:"user,omitempty"`
	Password string `yaml:"password,omitempty"`
	Token    string `yaml:"token,omitempty"` // API token or session; takes precedence over the password
	CAFile   string `yaml:"caFile,omitempty"`
}

func (e endpoint) clientOptions() client.Options {
	return client.Options{
		User:          e.User,
		Password:      e.Password,
		CAFile:        e.CAFile,
		UserAgent:     userAgent,
		Token:         client.StaticToken(e.Token),
		CompatVersion: types.NewestCompatVersion,
	}
}

func (e endpoint) newClient() (*client.Client, error) {
	c, err := client.New(strings.Split(e.Server, ","), e.clientOptions())
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	return c, nil
}

// parseEndpoint parses comma-separated URLs. It moves the user name and password into their own fields, so that the
// URLs are safe to print.
func parseEndpoint(urls string) (e endpoint, err error) {
	list := strings.Split(urls, ",")
	for n, rawURL := range list {
		u, err := url.Parse(strings.TrimSuffix(rawURL, "/"))
		if err != nil || u.Host == "" {
			return e, exitErrorf(exitUsage, "Invalid server URL. Use the form http(s)://host:port.")
		}

		if u.User != nil && e.User == "" {
			e.User = u.User.Username()
			e.Password, _ = u.User.Password()
		}
		u.User = nil
		list[n] = u.String()
	}

	e.Server = strings.Join(list, ",")
	return e, nil
}

func serverFromEnv() string { return cmp.Or(os.Getenv("STADION_URL"), os.Getenv("MARATHON_URL")) }

// resolve returns the endpoint to connect to. In order of precedence, it uses --server, --context, the environment, the
// current context and localhost.
//
// A saved password or token is sent only to the server that it was saved for. A token in the environment takes
// precedence over other credentials, unless the user has set --context or put credentials in the URL.
func (s Connection) resolve() (e endpoint, err error) {
	cfg, err := readConfig()
	if err != nil {
		return e, err
	}

	acceptsEnvToken := s.context == ""
	urls := cmp.Or(s.urls, serverFromEnv())
	usesCurrentContext := urls == "" && cfg.Current != ""
	switch {
	case s.urls != "" && s.context != "":
		err = exitErrorf(exitUsage, "--server and --context cannot be used together.")
	case s.context != "" || usesCurrentContext:
		e, err = cfg.lookup(cmp.Or(s.context, cfg.Current))
	default:
		e, err = parseEndpoint(cmp.Or(urls, defaultServer))
		acceptsEnvToken = e.User == ""
		if e.User == "" {
			e.User, e.Password = os.Getenv("STADION_USER"), os.Getenv("STADION_PASSWORD")
		}
		if name := cfg.nameForServer(e.Server); name != "" && e.User == "" {
			e = cfg.Contexts[name]
		}
	}
	e.CAFile = cmp.Or(s.caFile, e.CAFile)
	if err != nil || !acceptsEnvToken {
		return e, err
	}

	token, err := tokenFromEnv()
	if token != "" {
		e = endpoint{Server: e.Server, CAFile: e.CAFile, Token: token}
	}
	return e, err
}

// config is the configuration file, which stores the contexts.
type config struct {
	Current  string              `yaml:"current,omitempty"`
	Contexts map[string]endpoint `yaml:"contexts,omitempty"`
	file     string              // empty if the user has no home directory
}

func configFile() string {
	file := os.Getenv("STADION_CONFIG")
	if dir, err := os.UserConfigDir(); file == "" && err == nil {
		return filepath.Join(dir, "stadion", "config.yaml")
	}
	return file
}

func readConfig() (*config, error) {
	cfg := &config{file: configFile()}
	if err := cfg.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, exitErrorf(exitUsage, "Cannot read the contexts in %s: %w", cfg.file, err).
			withHint("Fix the file, or delete it and log in again: stadion login URL")
	}

	if cfg.Contexts == nil {
		cfg.Contexts = map[string]endpoint{}
	}
	return cfg, nil
}

func (cfg *config) load() error {
	data, err := textfile.ReadBytes(cfg.file)
	if err != nil {
		return err
	}
	text, err := yamlfile.Single(data)
	if err != nil {
		return err
	}
	return yaml.Unmarshal(text, cfg)
}

// WarnAboutEnvironment prints a warning for each unknown STADION_* variable. The function check returns the
// command's own warning for the name of a variable, which takes precedence, or "".
func WarnAboutEnvironment(w io.Writer, check func(name string) string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		warning := check(name)
		if message, remedy := schema.VariableWarning(name); warning == "" && message != "" {
			warning = message + "; " + remedy
		}
		if warning != "" && !slices.Contains(schema.ProcessVariables, name) {
			fmt.Fprintln(w, "warning:", warning)
		}
	}
}

// warnAboutSettings prints a warning for each unknown key in the file of contexts. Connecting reports an unreadable file.
func (c *invocation) warnAboutSettings() {
	var raw struct {
		Contexts map[string]map[string]any `yaml:"contexts"`
		Others   map[string]any            `yaml:",inline"`
	}
	data, _ := textfile.Read(configFile())
	_ = yaml.Unmarshal(data, &raw)

	check := func(settings map[string]any, known ...string) {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if nearest, edits := core.NearestName(name, known); edits > 0 {
				c.log.PrintLine("warning: %s: unknown setting %q; did you mean %q?", configFile(), name, nearest)
			}
		}
	}

	check(raw.Others, "current", "contexts")
	for _, settings := range raw.Contexts {
		check(settings, "server", "user", "password", "token", "caFile")
	}
}

// write replaces the configuration file atomically. Only the owner can read the new file.
func (cfg *config) write() error {
	if cfg.file == "" {
		return exitErrorf(exitUsage, "Cannot save contexts. Set HOME, or set STADION_CONFIG to a file path.")
	}

	data, err := yaml.Marshal(cfg)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(cfg.file), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(cfg.file, data)
}

func (cfg *config) names() []string { return slices.Sorted(maps.Keys(cfg.Contexts)) }

func (cfg *config) lookup(name string) (endpoint, error) {
	e, ok := cfg.Contexts[name]
	if !ok {
		return e, exitErrorf(exitUsage, "There is no context %s.", name).withHint("List all contexts: stadion context list")
	}
	return e, nil
}

// nameForServer returns the name of a context for server, preferring the current context. It returns "" if there is none.
func (cfg *config) nameForServer(server string) string {
	for _, name := range append([]string{cfg.Current}, cfg.names()...) {
		if cfg.Contexts[name].Server == server {
			return name
		}
	}
	return ""
}

// sharesServerWith reports whether two endpoints have a server in common, as they do before and after the replacement of another one.
func (e endpoint) sharesServerWith(other endpoint) bool {
	servers := strings.Split(other.Server, ",")
	return slices.ContainsFunc(strings.Split(e.Server, ","), func(server string) bool { return slices.Contains(servers, server) })
}

type loginOptions struct {
	user         string
	callbackPort int
}

func (o *loginOptions) addFlags(f *pflag.FlagSet) {
	f.StringVarP(&o.user, "user", "u", "", "User `NAME`. The password is read from a prompt or from stdin")
	f.IntVar(&o.callbackPort, "callback-port", 0, "Receive the identity provider's redirect on this `PORT` (default: any)")
}

func (c *invocation) login(o *loginOptions, args []string) (err error) {
	flags := c.servers
	flags.urls = cmp.Or(optionalArg(args, 0), flags.urls)
	if flags.urls != "" {
		// If a URL is given, --context names the context to create instead of selecting an existing context.
		flags.context = ""
	}
	if c.endpoint, err = flags.resolve(); err != nil {
		return c.suggestScheme(o, err, flags.urls)
	}
	if c.endpoint.CAFile != "" {
		if c.endpoint.CAFile, err = filepath.Abs(c.endpoint.CAFile); err != nil {
			return err
		}
	}

	if !o.hasGivenCredentials(flags.urls) && c.hasSSO() {
		return c.loginWithSSO(o.callbackPort)
	}

	err = c.connectWithPassword(o)
	if password := c.endpoint.Password; isKind(err, core.Unauthorized) && password != strings.TrimSpace(password) {
		return toError(err).withHint("The password begins or ends with white space. Check it and try again: stadion login URL --user NAME")
	}
	if isKind(err, core.Unauthorized) {
		return toError(err).withHint("Log in with a password from a prompt or stdin: stadion login URL --user NAME")
	}
	if err != nil {
		return err
	}
	return c.saveContext()
}

// connectWithPassword connects to c.endpoint. It prompts for credentials if the user has set --user, or if the server
// rejects the known credentials and there is a terminal.
func (c *invocation) connectWithPassword(o *loginOptions) error {
	if o.user == "" {
		err := c.connectToEndpoint()
		shouldPrompt := isKind(err, core.Unauthorized) && c.isInteractive()
		if !shouldPrompt {
			return err
		}
	}

	if err := c.promptCredentials(o); err != nil {
		return err
	}
	return c.connectToEndpoint()
}

// suggestScheme adds a hint with the corrected login command to err if the URLs have no scheme. It suggests HTTPS if
// the user has given credentials or a CA, so that the suggested command does not send a password in plain text.
func (c *invocation) suggestScheme(o *loginOptions, err error, urls string) error {
	if urls == "" || strings.Contains(urls, "://") {
		return err
	}

	scheme := "http://"
	if o.user != "" || c.servers.caFile != "" || strings.Contains(urls, "@") {
		scheme = "https://"
	}
	e, parseErr := parseEndpoint(scheme + strings.ReplaceAll(urls, ",", ","+scheme))
	if parseErr != nil {
		return err
	}

	args := format.ShellQuote(e.Server)
	if user := cmp.Or(o.user, e.User); user != "" {
		args += " --user " + format.ShellQuote(user)
	}
	return toError(err).withHint("Add the scheme: stadion login %s", args)
}

func (c *invocation) promptCredentials(o *loginOptions) (err error) {
	c.endpoint.Token = ""
	c.endpoint.User = o.user
	if o.user == "" {
		if c.endpoint.User, err = c.prompt("User:"); err != nil {
			return err
		}
	}

	data, err := c.readHidden("Password: ")
	if err != nil {
		return err
	}
	password, err := textfile.Decode(data)
	if err != nil {
		return exitErrorf(exitUsage, "Cannot read the password: %w", err)
	}

	c.endpoint.Password = strings.TrimRight(string(password), "\r\n")
	return nil
}

func (c *invocation) saveContext() error {
	cfg, err := readConfig()
	if err != nil {
		return err
	}

	name := cmp.Or(c.servers.context, cfg.nameForServer(c.endpoint.Server))
	if name == "" {
		name = cmp.Or(c.cluster.Name, "default")
		if existing, exists := cfg.Contexts[name]; exists && !existing.sharesServerWith(c.endpoint) {
			return exitErrorf(exitUsage, "Context %s already exists and refers to %s.", name, existing.Server).
				withHint("Replace it: stadion login URL --context %s   "+
					"Choose another name: stadion login URL --context NAME", format.ShellQuote(name))
		}
	}

	previousUser := cfg.Contexts[name].User
	cfg.Contexts[name] = c.endpoint
	if err := c.setCurrentContext(cfg, name); err != nil {
		return err
	}

	if previousUser != "" && previousUser != c.endpoint.User {
		c.log.PrintLine("This replaced the login of %s in that context. To keep several logins, give each its own "+
			"context: stadion login URL --user NAME --context NAME", previousUser)
	}
	return nil
}

func (c *invocation) setCurrentContext(cfg *config, name string) error {
	e, err := cfg.lookup(name)
	if err != nil {
		return err
	}

	cfg.Current = name
	if err := cfg.write(); err != nil {
		return err
	}

	c.log.PrintLine("The current context is now %s (%s).", name, strings.TrimPrefix(e.User+" at "+e.Server, " at "))
	c.warnIfEnvOverrides()
	return nil
}

func (c *invocation) warnIfEnvOverrides() {
	if serverFromEnv() != "" {
		c.log.PrintLine("Environment variables override the current context. To use it: unset STADION_URL MARATHON_URL")
	}
}

func (c *invocation) useContext(args []string) error {
	cfg, err := readConfig()
	if err != nil {
		return err
	}
	return c.setCurrentContext(cfg, args[0])
}

// deleteContext deletes a context and ends its session.
func (c *invocation) deleteContext(args []string) error {
	cfg, err := readConfig()
	if err != nil {
		return err
	}
	saved, err := cfg.lookup(args[0])
	if err != nil {
		return err
	}

	// The context is deleted first, because its server may be gone for good.
	delete(cfg.Contexts, args[0])
	if cfg.Current == args[0] {
		cfg.Current = ""
	}
	if err := cfg.write(); err != nil {
		return err
	}

	// The context may have been the user's only record of the URL and the CA file.
	arguments := format.ShellQuote(saved.Server) + " --context " + format.ShellQuote(args[0])
	if saved.CAFile != "" {
		arguments += " --ca-file " + format.ShellQuote(saved.CAFile)
	}
	c.log.PrintLine("The context is deleted. Create it again: stadion login %s", arguments)

	if saved.Token == "" {
		return nil
	}
	if err := c.revokeSession(saved); err != nil {
		return toError(err).
			withHint("The context is deleted, but its token is still valid. To revoke it, log in again and find it with: %s",
				c.commandf("token list"))
	}
	return nil
}

func (c *invocation) listContexts([]string) error {
	cfg, err := readConfig()
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "CONTEXT CURRENT USER SERVER"}
	for _, name := range cfg.names() {
		e := cfg.Contexts[name]
		e.Password, e.Token = "", ""
		cfg.Contexts[name] = e

		marker := ""
		if name == cfg.Current {
			marker = "*"
		}
		t.AddRow(name, marker, e.User, e.Server)
	}

	defer c.warnIfEnvOverrides()
	return c.printList(cfg, t, "There are no contexts yet. Create one: stadion login URL")
}
