package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/textfile"
	"stadion/marathonapi/checks/schema"
)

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
	e, parseErr := contexts.ParseEndpoint(scheme + strings.ReplaceAll(urls, ",", ","+scheme))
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
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return err
	}

	name := cmp.Or(c.servers.context, cfg.NameForServer(c.endpoint.Server))
	if name == "" {
		name = cmp.Or(c.cluster.Name, "default")
		if existing, exists := cfg.Contexts[name]; exists && !existing.SharesServerWith(c.endpoint) {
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

func (c *invocation) setCurrentContext(cfg *contexts.Config, name string) error {
	e, err := cfg.Lookup(name)
	if err != nil {
		return err
	}

	cfg.Current = name
	if err := cfg.Write(); err != nil {
		return err
	}

	c.log.PrintLine("The current context is now %s (%s).", name, strings.TrimPrefix(e.User+" at "+e.Server, " at "))
	c.warnIfEnvOverrides()
	return nil
}

func (c *invocation) warnIfEnvOverrides() {
	if contexts.ServerFromEnv() != "" {
		c.log.PrintLine("Environment variables override the current context. To use it: unset STADION_URL MARATHON_URL")
	}
}

func (c *invocation) useContext(args []string) error {
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return err
	}
	return c.setCurrentContext(cfg, args[0])
}

// deleteContext deletes a context and ends its session.
func (c *invocation) deleteContext(args []string) error {
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return err
	}
	saved, err := cfg.Lookup(args[0])
	if err != nil {
		return err
	}

	// The context is deleted first, because its server may be gone for good.
	delete(cfg.Contexts, args[0])
	if cfg.Current == args[0] {
		cfg.Current = ""
	}
	if err := cfg.Write(); err != nil {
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
	cfg, err := contexts.ReadConfig()
	if err != nil {
		return err
	}

	t := &terminal.Table{Header: "CONTEXT CURRENT USER SERVER"}
	for _, name := range cfg.Names() {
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
