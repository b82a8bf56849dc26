package replace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"

	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/takeover"
)

// processFlags lists the flags that only Marathon's process shows, and that the servers take as they are. The same applies to
// inheritedFlags, launchLimits and the flags of metrics. No flag that names a file belongs here, because root would open that file.
var processFlags = []string{"accepted_resource_roles_default_behavior", "default_accepted_resource_roles", "draining_seconds",
	"max_running_deployments", "kill_chunk_size", "kill_retry_timeout", "suppress_offers",
	"max_concurrent_marathon_health_checks", "mesos_heartbeat_failure_threshold", "mesos_leader_ui_url", "http_realm",
	"http_compression", "http_endpoints", "leader_proxy_connection_timeout", "leader_proxy_read_timeout",
	"leader_proxy_ssl_ignore_hostname", "logging_level"}

const (
	mesosTLSPrefix = "LIBPROCESS_SSL_"
	rolesFlag      = "accepted_resource_roles_default_behavior"
	reasonOverride = "this command has its own value"
)

// mesosTLSVariable matches the variables that may be taken. Setup names the copy of a file after its variable, so a slash in the
// name would let Marathon's user choose where root writes.
var mesosTLSVariable = regexp.MustCompile(`^` + mesosTLSPrefix + `[A-Z0-9_]+$`)

// localMarathon holds the settings that a command takes from the Marathon on this machine.
type localMarathon struct {
	*process.Marathon // nil if no process was read

	operator map[string]string // the flags that the operator has set, which take precedence
	flags    map[string]string // the flags for Stadion that result from Marathon's settings, by name
	// taken and leftOut describe Marathon's settings by their names, such as --mesos_role. They contain no secrets.
	taken, leftOut map[string]string
	// origins maps the paths of the copies of Marathon's files to Marathon's own paths.
	origins map[string]string
}

// readLocalMarathon looks for the process of the Marathon at an address, and takes the credentials with which Marathon, ZooKeeper
// and Mesos can be read. It prints why a process could not be read.
func readLocalMarathon(ctx context.Context, source takeover.Source, operator map[string]string) *localMarathon {
	l := newLocalMarathon(operator)
	l.open(process.Find(ctx, source))
	if l.Marathon != nil {
		l.takeCredentials(source)
	}
	return l
}

// WithLocalPassword adds the password of the Marathon on this machine to a URL of that Marathon's cluster. It returns any other
// string unchanged, and also a URL that has credentials.
func WithLocalPassword(ctx context.Context, address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil {
		return address
	}

	m, err := process.Find(ctx, takeover.Source{URL: address})
	if err != nil {
		return address // Without the password, the request fails with its own error.
	}
	return cmp.Or(withCredentials(u, m), address)
}

// withCredentials returns a URL with the user and password that a Marathon requires, or "" if it requires none.
func withCredentials(u *url.URL, m *process.Marathon) string {
	user, password, hasPassword := strings.Cut(m.Flags["http_credentials"], ":")
	if !hasPassword {
		return ""
	}

	completed := *u
	completed.User = url.UserPassword(user, password)
	return completed.String()
}

func newLocalMarathon(operator map[string]string) *localMarathon {
	return &localMarathon{operator: operator, flags: map[string]string{}, taken: map[string]string{}, leftOut: map[string]string{},
		origins: map[string]string{}}
}

// open accepts the result of a search for the process.
func (l *localMarathon) open(m *process.Marathon, err error) {
	if err != nil && !errors.Is(err, process.ErrNotFound) {
		fmt.Printf("Marathon's settings cannot be read on this machine: %v.\n\n", err)
	}
	l.Marathon = m
}

// isPrintable reports whether a value can be written to a terminal, and to a file with one setting per line.
func isPrintable(value string) bool { return !strings.ContainsFunc(value, unicode.IsControl) }

// take gives Stadion the value of one of Marathon's flags, if Marathon has that flag.
func (l *localMarathon) take(name string) {
	value, isSet := l.Flags[name]
	override, isOverridden := l.operator[name]
	switch {
	case !isSet:
	case isOverridden && override != value:
		l.leftOut["--"+name] = reasonOverride
	case !isPrintable(value):
		l.leftOut["--"+name] = "its value has a control character"
	default:
		l.flags[name] = value
		l.taken["--"+name] = displayValue(name, value)
	}
}

// displayValue returns the value of a flag, or a placeholder if the value may contain a secret.
func displayValue(name, value string) string {
	if flag, _ := flags.Server.Lookup(name); flag.IsSecret || strings.Contains(value, "@") {
		return "(not shown)"
	}
	return takeover.ShellQuote(value)
}

// keep returns a path at which this process can read a copy of one of Marathon's files. The copy has no name in any directory,
// so it does not outlive the process.
func (l *localMarathon) keep(contents []byte, origin string) (string, error) {
	file, err := os.CreateTemp("", "stadion-")
	if err != nil {
		return "", err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return "", err
	}
	if _, err := file.Write(contents); err != nil {
		return "", err
	}

	// Unlike an os.File, which the garbage collector would close, this descriptor stays open until the command exits.
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	path := "/proc/self/fd/" + strconv.Itoa(fd)
	l.origins[path] = origin
	return path, nil
}

// takeFile returns the path of a copy of the file that a setting names. It returns "" if it has left the setting out.
func (l *localMarathon) takeFile(setting, name string) string {
	contents, err := l.ReadFile(name)
	path := ""
	if err == nil {
		path, err = l.keep(contents, name)
	}
	if err != nil {
		l.leftOut[setting] = err.Error()
		return ""
	}

	l.taken[setting] = "(a copy of " + name + ")"
	return path
}

func (l *localMarathon) takeCredentials(source takeover.Source) {
	l.take("http_credentials")
	u, _ := url.Parse(source.URL) // process.Find has parsed it.
	if completed := withCredentials(u, l.Marathon); completed != "" && u.User == nil && source.TokenFile == "" {
		l.flags["takeover_from"] = completed
	}
	if u.Scheme == "https" && source.CAFile == "" {
		l.trustKeystore()
	}

	// Marathon reports these addresses, but without the credentials. --zk also has other effects, so it is set only for them.
	l.take("master")
	if strings.Contains(l.Flags["zk"], "@") {
		l.take("zk")
	}
	if name, isFile := strings.CutPrefix(l.flags["master"], "file://"); isFile {
		l.takeMasterFile(name)
	}

	for _, name := range []string{"mesos_authentication", "mesos_authentication_principal"} {
		l.take(name)
	}
	l.takeMesosSecret()
	l.takeMesosTLS()
}

func (l *localMarathon) takeMasterFile(name string) {
	delete(l.flags, "master")
	delete(l.taken, "--master")
	if path := l.takeFile("--master", name); path != "" {
		l.flags["master"] = "file://" + path
	}
}

// takeMesosSecret takes the secret as a file, so that it stays out of the servers' environment.
func (l *localMarathon) takeMesosSecret() {
	const secret, secretFile = "mesos_authentication_secret", "mesos_authentication_secret_file"
	switch {
	case l.operator[secret] != "" || l.operator[secretFile] != "":
		for _, name := range []string{secret, secretFile} {
			if l.Flags[name] != "" {
				l.leftOut["--"+name] = reasonOverride
			}
		}
	case l.Flags[secretFile] != "":
		l.flags[secretFile] = l.takeFile("--"+secretFile, l.Flags[secretFile])
	case l.Flags[secret] != "":
		path, err := l.keep([]byte(l.Flags[secret]), "Marathon's --"+secret)
		if err != nil {
			l.leftOut["--"+secret] = err.Error()
			return
		}
		l.flags[secretFile] = path
		l.taken["--"+secret] = displayValue(secret, "")
	}
}

// takeMesosTLS puts Marathon's variables for TLS to Mesos into the environment, where the rehearsal and setup read them.
func (l *localMarathon) takeMesosTLS() {
	hasOwn := slices.ContainsFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, mesosTLSPrefix) })
	for _, variable := range l.Environment {
		key, value, _ := strings.Cut(variable, "=")
		if !strings.HasPrefix(key, mesosTLSPrefix) || value == "" {
			continue
		}

		switch {
		case hasOwn:
			l.leftOut[key] = "this command has its own " + mesosTLSPrefix + "* variables"
		case !isPrintable(value) || !mesosTLSVariable.MatchString(key):
			l.leftOut[key] = "it has a special character"
		case strings.HasSuffix(key, "_DIR"):
			l.leftOut[key] = "only files are copied; run this command with Marathon's " + mesosTLSPrefix + "* variables"
		case strings.HasSuffix(key, "_FILE"):
			_ = os.Setenv(key, l.takeFile(key, value)) // The key and the value are valid.
		default:
			_ = os.Setenv(key, value)
			l.taken[key] = displayValue(key, value)
		}
	}
}

// takeSettings takes the flags that all servers share. If the process is a standby, it may differ from the leader, so the values
// that the leader reports take precedence.
func (l *localMarathon) takeSettings(reported map[string]string, hasOwnRoles bool) {
	// The rehearsal derives these two from Marathon's responses.
	for _, name := range []string{"http", "zk"} {
		if value, isSet := l.Flags[name]; isSet && l.operator[name] == "" {
			l.taken["--"+name] = displayValue(name, value)
		}
	}

	for name, value := range l.Flags {
		flag, _ := flags.Server.Lookup(name)
		isInherited := slices.Contains(inheritedFlags, name)
		_, isLaunchLimit := launchLimits[name]
		isShared := isInherited || isLaunchLimit || slices.Contains(processFlags, name) || strings.HasPrefix(name, "metrics_")
		if !isShared || flag.Support == flags.NoEffect || name == "master" {
			continue
		}

		// Marathon's newer flag would take precedence over the operator's older one.
		if name == rolesFlag && hasOwnRoles && l.operator[name] != value {
			l.leftOut["--"+name] = reasonOverride
			continue
		}

		l.take(name)
		if _, isTaken := l.flags[name]; isTaken && isInherited && reported[name] != "" {
			delete(l.flags, name)
			if !strings.EqualFold(reported[name], value) {
				l.taken["--"+name] = displayValue(name, reported[name]) + " (as Marathon's leader reports)"
			}
		}
	}
}

// complete takes the remaining settings once Marathon has responded. Without a process, it applies the default of DC/OS, which
// protects the public agents that are added later. If there are any already, the rehearsal requires the operator's choice.
func (l *localMarathon) complete(r *takeover.Rehearsal) {
	hasRoles := l.operator[rolesFlag] != "" || l.operator["default_accepted_resource_roles"] != ""
	switch {
	case l.Marathon != nil:
		l.takeSettings(reportedFlags(r), hasRoles)
	case r.Info.IsDCOS() && !hasRoles:
		l.flags[rolesFlag] = "unreserved"
	}
}

// apply sets the flags that have been taken, except for those that the operator has set. It adds the credentials to Marathon's URL,
// which is in the flag urlFlag.
func (l *localMarathon) apply(f *flags.Values, command flags.Command, urlFlag string) error {
	if completed := l.flags["takeover_from"]; completed != "" {
		if err := f.Set(urlFlag, completed); err != nil {
			return err
		}
	}
	return options.SetKnownFlags(f, command, l.flags)
}

// reasonToLeaveOut explains why a flag of Marathon that no step has handled does not reach the servers. It returns "" if the flag
// has its effect in another way.
func (l *localMarathon) reasonToLeaveOut(name string) string {
	switch flag, _ := flags.Server.Lookup(name); name {
	case "ssl_keystore_password":
		return "" // It is listed as a part of the keystore.
	case "hostname", "http_address", "https_address":
		return "each server has its own"
	case "http_port", "https_port":
		return "Marathon keeps this port until you retire it"
	case "ssl_keystore_path":
		return "Marathon keeps serving this certificate until you retire it"
	case "backup_location":
		return "Stadion's backups would replace Marathon's; see --backup_upload"
	default:
		if flag.Support != flags.Supported {
			return flag.Help
		}
		return "Stadion's default applies unless you pass this flag"
	}
}

// print lists the settings that were taken, and all others with the reason.
func (l *localMarathon) print(out io.Writer) {
	if l.Marathon == nil {
		return
	}

	for name := range l.Flags {
		setting := "--" + name
		if reason := l.reasonToLeaveOut(name); l.taken[setting] == "" && l.leftOut[setting] == "" && reason != "" {
			l.leftOut[setting] = reason
		}
	}
	for _, setting := range l.Unrecognized {
		l.leftOut[setting] = "Stadion does not know this setting or its value"
	}

	l.printLists(out)
	if l.HasOwnNetwork {
		fmt.Fprint(out, "Marathon's container has its own network. Check that the hosts in these settings work outside of it.\n\n")
	}
}

// printLists prints the settings that have been handled so far.
func (l *localMarathon) printLists(out io.Writer) {
	section := func(heading string, lines map[string]string, separator string) {
		if len(lines) == 0 {
			return
		}
		fmt.Fprintf(out, "%s (%d):\n", heading, len(lines))
		for _, setting := range slices.Sorted(maps.Keys(lines)) {
			line := setting + separator + lines[setting]
			if !isPrintable(line) {
				line = strconv.Quote(line)
			}
			fmt.Fprintln(out, " ", line)
		}
		fmt.Fprintln(out)
	}
	section("Settings taken from Marathon's "+l.String(), l.taken, " ")
	section("Settings left out", l.leftOut, ": ")
}
