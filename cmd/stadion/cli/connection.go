package cli

import (
	"strings"

	"github.com/spf13/pflag"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// userAgent identifies the changes of the command line in the history.
const userAgent = "stadion/cli"

// Connection holds the flags that select a server. Every command that talks to a server has these flags. The zero value
// selects the server from the environment or the current context, and otherwise localhost.
type Connection struct{ urls, context, caFile string }

// AddFlags adds --server, --context and --ca-file to f.
func (s *Connection) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&s.urls, "server", "", "Server `URL`, or a comma-separated list of URLs")
	f.StringVar(&s.context, "context", "", "`NAME` of the context to use")
	f.StringVar(&s.caFile, "ca-file", "", "PEM `FILE` with additional CAs to trust")
}

func (s *Connection) flagSet() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.SortFlags = false
	f.SetNormalizeFunc(normalizeFlagName)
	s.AddFlags(f)
	return f
}

// IsConnectionFlag reports whether name, which has no leading dashes, is one of the flags of Connection.
func IsConnectionFlag(name string) bool { return new(Connection).flagSet().Lookup(name) != nil }

// ConnectionHelp returns the section of a help text that describes the flags of Connection.
func ConnectionHelp() string {
	return "\nConnection\n" + new(Connection).flagSet().FlagUsagesWrapped(helpColumns)
}

// CutConnection parses the flags of Connection in args, and returns the other arguments. It serves the commands whose own
// flags are parsed by package flags. It returns an *Error if a connection flag has no value.
func CutConnection(args []string) (s Connection, rest []string, err error) {
	f := s.flagSet()
	for n := 0; n < len(args); n++ {
		if args[n] == "--" {
			rest = append(rest, args[n:]...)
			break
		}

		option, isFlag := strings.CutPrefix(args[n], "--")
		name, value, hasValue := strings.Cut(option, "=")
		if !isFlag || f.Lookup(name) == nil {
			rest = append(rest, args[n])
			continue
		}

		if !hasValue {
			n++
			value = optionalArg(args, n)
		}
		if err := f.Set(name, value); err != nil {
			return s, nil, exitErrorf(exitUsage, "%w", err)
		}
	}
	return s, rest, checkFlagValues(f)
}

// SelectsServer reports whether --server or --context is set.
func (s Connection) SelectsServer() bool { return s.urls != "" || s.context != "" }

// CAFile returns the value of --ca-file.
func (s Connection) CAFile() string { return s.caFile }

// Resolve returns the URLs of the selected servers, and the client options that hold their credentials and CA file. It
// returns an *Error if the flags or the saved contexts are invalid.
func (s Connection) Resolve() ([]string, client.Options, error) {
	e, err := s.resolve()
	return strings.Split(e.Server, ","), clientOptions(e), err
}

// Connect returns a client for the selected servers. It sends no request. Its errors are those of Resolve.
func (s Connection) Connect() (*client.Client, error) {
	e, err := s.resolve()
	if err != nil {
		return nil, err
	}
	return newClient(e)
}

// resolve returns the endpoint that the flags select. Its errors have the type *Error, because they also reach other packages.
func (s Connection) resolve() (contexts.Endpoint, error) {
	e, err := contexts.Selection{URLs: s.urls, Context: s.context, CAFile: s.caFile}.Resolve()
	if err != nil {
		return e, toError(err)
	}
	return e, nil
}

func clientOptions(e contexts.Endpoint) client.Options {
	return client.Options{
		User:          e.User,
		Password:      e.Password,
		CAFile:        e.CAFile,
		UserAgent:     userAgent,
		Token:         client.StaticToken(e.Token),
		CompatVersion: types.NewestCompatVersion,
	}
}

func newClient(e contexts.Endpoint) (*client.Client, error) {
	c, err := client.New(strings.Split(e.Server, ","), clientOptions(e))
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	return c, nil
}

// commandArgs formats the server flags for a suggested command. The result contains no passwords and, unless it is empty,
// ends with a space.
func (s Connection) commandArgs() (args string) {
	if e, err := contexts.ParseEndpoint(s.urls); err == nil {
		args = "--server " + format.ShellQuote(e.Server) + " "
	} else if s.context != "" {
		args = "--context " + format.ShellQuote(s.context) + " "
	}
	if s.caFile != "" {
		args += "--ca-file " + format.ShellQuote(s.caFile) + " "
	}
	return args
}
