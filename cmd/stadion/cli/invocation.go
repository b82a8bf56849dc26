package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/core/yamlfile"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// commonFlags holds the flags that mean the same for every command.
type commonFlags struct {
	servers Connection
	output  string // "json", "yaml", "name", or "" for text
}

// invocation holds the connection and the output of one command invocation. A command's own flags are passed to it as an
// argument (see withOptions).
type invocation struct {
	commonFlags
	ctx      context.Context
	command  *cobra.Command
	in       io.Reader
	out, log *terminal.Stream    // stdout and stderr
	printed  waiting.ProgressLog // the progress that was written to log as permanent lines; copies of the invocation share it

	endpoint   contexts.Endpoint
	api        *client.Client
	backend    backend
	cluster    types.Cluster
	isApplied  bool          // the server has accepted the command's change
	clockSkew  time.Duration // server clock minus local clock
	warnings   int           // number of warnings printed about definitions
	findings   []finding     // the warnings that printFindings has yet to print
	unrunnable []string      // the IDs of the definitions that no engine can run
}

func newInvocation(command *cobra.Command, flags commonFlags) *invocation {
	return &invocation{
		commonFlags: flags,
		ctx:         command.Context(),
		command:     command,
		in:          command.InOrStdin(),
		out:         terminal.NewStream(command.OutOrStdout()),
		log:         terminal.NewStream(command.ErrOrStderr()),
		printed:     waiting.ProgressLog{},
	}
}

// connect resolves the server's address and reads the status of the cluster.
func (c *invocation) connect() (err error) {
	if c.endpoint, err = c.servers.resolve(); err != nil {
		return err
	}
	return c.connectToEndpoint()
}

func (c *invocation) connectToEndpoint() (err error) {
	if c.api, err = newClient(c.endpoint); err != nil {
		return err
	}
	return c.readStatus()
}

// readStatus stores the status of the cluster in c.cluster. It rejects a server that is not Stadion. This check must precede
// every change, because Marathon would execute a dry run.
func (c *invocation) readStatus() error {
	c.backend = backend{c.ctx, c.api}
	err := c.api.Get(c.ctx, "/v2/status", &c.cluster)
	if err == nil {
		c.clockSkew = time.Until(c.cluster.Now.Time())
	}

	if isNotFound(err) {
		return exitErrorf(exitNoServer, "This command requires Stadion, but %s does not serve /v2/status: %w", c.endpoint.Server, err).
			withHint("Use another server: stadion login URL   Migrate from Marathon: stadion takeover --help")
	}
	return err
}

// commandName returns the command's path without the program name, such as "task kill".
func (c *invocation) commandName() string {
	return strings.TrimPrefix(c.command.CommandPath(), "stadion ")
}

// suggest prints a suggested next step to stderr.
func (c *invocation) suggest(format string, args ...any) {
	c.log.PrintLine(format, args...)
}

// now returns the current time on the server's clock.
func (c *invocation) now() core.Timestamp { return core.NewTimestamp(time.Now().Add(c.clockSkew)) }

func (c *invocation) formatAge(t core.Timestamp) string {
	if t == 0 {
		return ""
	}
	return format.Ago(t, c.now())
}

func (c *invocation) formatChanged(changed types.ChangeInfo) string {
	return strings.Trim(c.formatAge(changed.At)+", "+changed.By, ", ")
}

// clusterName returns the name of the cluster for messages. It returns the first of these that is available:
//
//   - the server's --cluster_name
//   - the name of the context, but only if several server URLs are configured
//   - the first server URL
func (c *invocation) clusterName() string {
	firstURL, _, hasSeveral := strings.Cut(c.endpoint.Server, ",")
	if c.cluster.Name != "" || !hasSeveral {
		return cmp.Or(c.cluster.Name, firstURL)
	}

	cfg, err := contexts.ReadConfig()
	if err != nil {
		return firstURL
	}
	return cmp.Or(c.servers.context, cfg.NameForServer(c.endpoint.Server), firstURL)
}

// sleep sleeps for d. It returns early with an error if the user presses Ctrl-C.
func (c *invocation) sleep(d time.Duration) error {
	ctxtime.Sleep(c.ctx, d)
	return c.ctx.Err()
}

// printResponse writes an API response in the format selected by -o. With "-o name", it writes the names argument
// instead, one name per line. Only a terminal gets the values of variables and the contents of files.
func (c *invocation) printResponse(response any, names ...string) (err error) {
	if !c.out.IsTerminal() {
		if response, err = concealResponse(response); err != nil {
			return err
		}
	}
	return c.printVerbatim(response, names...)
}

// printVerbatim is like printResponse, but hides nothing. It is meant for the definitions that the user has requested.
func (c *invocation) printVerbatim(response any, names ...string) error {
	switch c.output {
	case "name":
		for _, name := range names {
			c.out.PrintLine("%s", name)
		}
		return nil
	case "yaml":
		encoded, err := yamlfile.Marshal(response)
		if err != nil {
			return err
		}
		_, err = c.out.Write(encoded)
		return err
	}
	return writeJSON(c.out, response)
}

// writeJSON writes indented JSON. It escapes all control characters, because the encoder passes some on, such as U+009B, which
// starts an escape sequence on a terminal.
func writeJSON(w io.Writer, v any) error {
	var encoded, escaped strings.Builder
	e := json.NewEncoder(&encoded)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(v); err != nil {
		return err
	}

	for _, r := range encoded.String() {
		if r != '\n' && unicode.IsControl(r) {
			fmt.Fprintf(&escaped, `\u%04x`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	_, err := io.WriteString(w, escaped.String())
	return err
}

// printList prints a table. With -o json or -o yaml it prints the API response instead, and with -o name it prints the first
// column. If the table is empty, it prints emptyMessage to stderr.
func (c *invocation) printList(response any, t *terminal.Table, emptyMessage string) error {
	if c.output != "" {
		var names []string
		for _, row := range t.Rows {
			names = append(names, fmt.Sprint(row[0]))
		}
		return c.printResponse(response, names...)
	}

	c.out.PrintTable(t)
	if len(t.Rows) == 0 {
		c.suggest("%s", emptyMessage)
	}
	return nil
}

// urlPath returns the URL path of an app, pod or group below prefix. It escapes the ID, because the ID may be
// unvalidated user input.
func urlPath(prefix string, id core.PathID) string {
	return strings.TrimSuffix(prefix+(&url.URL{Path: string(id)}).EscapedPath(), "/")
}

func parseID(arg string) (core.PathID, error) {
	id, err := core.ParsePath(arg, core.Root)
	// An empty string, such as an unset variable in a script, must not select the root group.
	isImplicitRoot := id == core.Root && arg != "/"
	if err != nil || isImplicitRoot {
		return "", exitErrorf(exitUsage, "%q is not a valid app, pod or group ID.", arg).
			withCommand("List all apps", "list")
	}
	return id, nil
}

// resolve resolves ID or ID@VERSION to an app, pod or group. The result may describe one that has been deleted. resolve
// also accepts the last segment of an ID if that segment is unique. Commands that make changes must use resolveExact
// instead.
func (c *invocation) resolve(ref string) (*types.StatusDetail, error) {
	name, version, _ := strings.Cut(ref, "@")
	id, err := parseID(name)
	if err != nil {
		return nil, err
	}

	d, err := c.backend.getDetail(id, version)
	if err != nil || d.Kind != types.KindNone {
		return d, err
	}

	hasName := func(n int) bool { return n < len(d.Similar) && d.Similar[n].Name() == name }
	switch {
	case hasName(0) && !hasName(1):
		return c.backend.getDetail(d.Similar[0], version)
	case d.Deleted != nil:
		return d, nil
	}
	return nil, c.notFoundError(d)
}

// resolveExisting is like resolve, but returns an error if the app, pod or group has been deleted.
func (c *invocation) resolveExisting(ref string) (*types.StatusDetail, error) {
	d, err := c.resolve(ref)
	if err == nil && d.Kind == types.KindNone {
		return nil, c.notFoundError(d)
	}
	return d, err
}

// resolveExact resolves the target of a change. Unlike resolve, it requires the full ID.
func (c *invocation) resolveExact(ref string) (*types.StatusDetail, error) {
	id, err := parseID(ref)
	if err != nil {
		return nil, err
	}

	d, err := c.backend.getDetail(id, "")
	if err == nil && d.Kind == types.KindNone {
		return d, c.notFoundError(d)
	}
	return d, err
}

func (c *invocation) notFoundError(d *types.StatusDetail) error {
	if d.Deleted != nil {
		return exitErrorf(exitUsage, "%s was deleted %s by %s.", d.ID, c.formatAge(d.Deleted.At),
			cmp.Or(d.Deleted.By, "an unknown user")).
			withHint("Restore it: %s", c.commandf("rollback %s", d.ID))
	}

	jobs := c.similarJobs(d.ID)
	if slices.Contains(jobs, string(d.ID)) {
		return exitErrorf(exitUsage, "%s is a job, which this command does not support.", d.ID).
			withHint("Show the job: %s", c.commandf("show %s", d.ID))
	}

	hint := "List all apps: " + c.commandf("list")
	if strings.Contains(d.ID.Name(), ".") {
		hint = "Find the apps of a site: " + c.commandf("list %s", d.ID.Name())
	}
	similar := append(toStrings(d.Similar), jobs...)
	return exitErrorf(exitUsage, "%s", joinWords("There is no app, pod or group "+string(d.ID)+".", didYouMean(similar))).
		withHint("%s", hint)
}

func didYouMean[T ~string](similar []T) string {
	if len(similar) == 0 {
		return ""
	}
	return "Did you mean " + strings.Join(toStrings(similar), " or ") + "?"
}

func toStrings[T ~string](all []T) (out []string) {
	for _, s := range all {
		out = append(out, string(s))
	}
	return out
}

// optionalArg returns the optional argument at index n, or "" if it was omitted.
func optionalArg(args []string, n int) string {
	if n < len(args) {
		return args[n]
	}
	return ""
}
