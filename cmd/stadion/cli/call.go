package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"stadion/core"
	"stadion/core/words"
	"stadion/marathonapi/client"
	"stadion/marathonapi/status"
)

// call is one run of a command.
type call struct {
	options
	ctx      context.Context
	command  *cobra.Command
	in       io.Reader
	out, log *stream // stdout, stderr

	endpoint endpoint
	api      *client.Client
	backend  backend
	cluster  status.Cluster
	skew     time.Duration // of the server's clock against ours
}

func newCall(command *cobra.Command, o options) *call {
	return &call{options: o, ctx: command.Context(), command: command, in: command.InOrStdin(),
		out: newStream(command.OutOrStdout()), log: newStream(command.ErrOrStderr())}
}

// connect finds the server and what it is.
func (c *call) connect() (err error) {
	if c.endpoint, err = c.servers.resolve(); err != nil {
		return err
	}
	return c.identify()
}

func (c *call) identify() (err error) {
	if c.api, err = c.endpoint.client(); err != nil {
		return err
	}
	err = c.api.Get(c.ctx, "/v2/status", &c.cluster)
	if !isKind(err, core.NotFound, core.Internal) { // either is what Marathon answers to a path that it does not know
		c.backend, c.skew = stadion{c.ctx, c.api}, time.Until(c.cluster.Now.Time())
		return err
	}
	c.backend = marathon{c.ctx, c.api}
	if err = c.api.Get(c.ctx, "/v2/info", &c.cluster); missing(err) {
		return fail(exitNoServer, "What answers at %s is neither Stadion nor Marathon.", c.endpoint.Server).
			help("Use another server: stadion login URL")
	}
	c.cluster.Name = "" // that of its framework, which is the same in every cluster
	return err
}

func (c *call) onMarathon() bool {
	_, ok := c.backend.(marathon)
	return ok
}

// needsStadion is the end of what Marathon cannot do (U-33).
func (c *call) needsStadion(what string) *Error {
	return fail(exitFailed, "`%s` needs Stadion, this is Marathon %s.", what, c.cluster.Version).
		help("Move over without a restart: stadion import --help")
}

// name is the command without the program.
func (c *call) name() string { return strings.TrimPrefix(c.command.CommandPath(), "stadion ") }

// again is this command line, but for the flags that name the server: see hint.
func (c *call) again() string {
	line := c.command.CommandPath()
	for _, arg := range c.command.Flags().Args() {
		line += " " + quoted(arg)
	}
	c.command.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "server" && f.Name != "context" && f.Name != "ca-file" {
			line += " --" + strings.TrimSuffix(f.Name+"="+quoted(f.Value.String()), "=true")
		}
	})
	return line
}

// aboutServer finds the commands in a hint that go to a server.
var aboutServer = regexp.MustCompile(`: stadion (?:dev|login URL|import|init|context|validate)\b|: stadion `)

// hint makes the commands in a text go where this one went: a line copied from staging must not change production.
func (c *call) hint(text string) string {
	flags := c.servers.flags()
	return aboutServer.ReplaceAllStringFunc(text, func(found string) string {
		if found == ": stadion " && !strings.HasSuffix(text, "--help") {
			return found + flags
		}
		return found
	})
}

// suggest tells what can be done next.
func (c *call) suggest(format string, args ...any) {
	c.log.line("%s", c.hint(fmt.Sprintf(format, args...)))
}

// now is the time of the server.
func (c *call) now() core.Timestamp { return core.At(time.Now().Add(c.skew)) }

func (c *call) ago(t core.Timestamp) string {
	if t == 0 {
		return ""
	}
	return words.Ago(t, c.now())
}

func (c *call) changed(by status.Changed) string { return strings.Trim(c.ago(by.At)+", "+by.By, ", ") }

func (c *call) clusterName() string { return cmp.Or(c.cluster.Name, c.endpoint.Server) }

// pause fails at Ctrl-C.
func (c *call) pause(d time.Duration) error {
	select {
	case <-time.After(d):
	case <-c.ctx.Done():
	}
	return c.ctx.Err()
}

// print writes an answer of the API as -o asks (U-32).
func (c *call) print(answer any, names ...string) error {
	switch c.output {
	case "name":
		for _, name := range names {
			c.out.line("%s", name)
		}
		return nil
	case "yaml":
		text, err := yaml.Marshal(answer)
		if err == nil {
			_, err = c.out.Write(text)
		}
		return err
	}
	return writeJSON(c.out, answer)
}

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// list writes a table, or the answer that it was made of, or its first column. none is said of an empty one.
func (c *call) list(answer any, t *table, none string) error {
	if c.output != "" {
		var names []string
		for _, row := range t.rows {
			names = append(names, fmt.Sprint(row[0]))
		}
		return c.print(answer, names...)
	}
	if c.out.table(t); len(t.rows) == 0 {
		c.suggest("%s", none)
	}
	return nil
}

// path is the address of an app, pod or group; ids may hold nothing that has to be escaped, but words of people do.
func path(prefix string, id core.PathID) string {
	return strings.TrimSuffix(prefix+(&url.URL{Path: string(id)}).EscapedPath(), "/")
}

func parseID(text string) (core.PathID, error) {
	id, err := core.ParsePath(text, core.Root)
	if err != nil || id == core.Root && text != "/" { // as from a script's variable that is not set
		return "", fail(exitUsage, "%q is no id of an app, pod or group.", text).help("All that there are: stadion list")
	}
	return id, nil
}

// lookUp finds what ID or ID@VERSION stands for, which may have been deleted. A last part is enough where it is unique,
// so it is for commands that only look (U-36).
func (c *call) lookUp(text string) (*status.Detail, error) {
	name, version, _ := strings.Cut(text, "@")
	id, err := parseID(name)
	if err != nil {
		return nil, err
	}
	d, err := c.backend.detail(id, version)
	if err != nil || d.Kind != status.Nothing {
		return d, err
	}
	named := func(n int) bool { return n < len(d.Similar) && d.Similar[n].Name() == name }
	switch {
	case named(0) && !named(1):
		return c.backend.detail(d.Similar[0], version)
	case d.Deleted != nil:
		return d, nil
	}
	return nil, c.nothingThere(d)
}

// present is lookUp for what has not been deleted.
func (c *call) present(text string) (*status.Detail, error) {
	d, err := c.lookUp(text)
	if err == nil && d.Kind == status.Nothing {
		return nil, c.nothingThere(d)
	}
	return d, err
}

// exact finds what a change is about: only its whole id will do (U-36).
func (c *call) exact(text string) (*status.Detail, error) {
	id, err := parseID(text)
	if err != nil {
		return nil, err
	}
	d, err := c.backend.detail(id, "")
	if err == nil && d.Kind == status.Nothing {
		return d, c.nothingThere(d)
	}
	return d, err
}

func (c *call) nothingThere(d *status.Detail) error {
	if d.Deleted != nil {
		return fail(exitUsage, "%s was deleted %s by %s.", d.ID, c.ago(d.Deleted.At), cmp.Or(d.Deleted.By, "somebody")).
			help("Restore it: stadion rollback %s", d.ID)
	}
	return fail(exitUsage, "%s", sentences("There is no app, pod or group "+string(d.ID)+".", didYouMean(d.Similar))).
		help("All that there are: stadion list")
}

func didYouMean[T ~string](similar []T) string {
	if len(similar) == 0 {
		return ""
	}
	return "Did you mean " + strings.Join(texts(similar), " or ") + "?"
}

func texts[T ~string](all []T) (out []string) {
	for _, s := range all {
		out = append(out, string(s))
	}
	return out
}

// arg is one that may be left out.
func arg(args []string, n int) string {
	if n < len(args) {
		return args[n]
	}
	return ""
}
