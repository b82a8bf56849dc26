package replace

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/takeover"
	"stadion/core"
)

// inheritedFlags lists the settings that a rehearsal copies from Marathon's /v2/info to the server command that it
// prints. The list omits settings that differ between hosts.
var inheritedFlags = []string{"master", "framework_name", "mesos_role", "mesos_user", "checkpoint", "failover_timeout",
	"webui_url", "enable_features", "default_network_name", "mesos_bridge_name", "env_vars_prefix", "executor",
	"local_port_min", "local_port_max", "new_group_enforce_role", "maintenance_mode", "access_control_allow_origin",
	"decline_offer_duration", "reconciliation_interval", "scale_apps_interval", "task_launch_confirm_timeout",
	"task_launch_timeout", "task_reservation_timeout", "zk_max_versions", "gpu_scheduling_behavior", "event_subscriber",
	"secrets_in_process_arguments"}

// launchLimits holds the flags that limit the load on Mesos and on the registries of images, with Marathon's defaults. The
// servers get such a limit only if the operator has set it, because Stadion's own defaults launch faster.
var launchLimits = map[string]string{"launch_tokens": "100", "launch_token_refresh_interval": "30000",
	"max_instances_per_offer": "5", "min_revive_offers_interval": "5000"}

// hiddenFlagsNotes returns a note that names the flags which only Marathon's process shows, unless that process has been read.
func (l *localMarathon) hiddenFlagsNotes(r *takeover.Rehearsal) []string {
	if l.Marathon != nil {
		return nil
	}

	version, _ := core.ParseCompatVersion(r.Info.Version) // The rehearsal reports an unsupported version.
	names := []string{"--default_accepted_resource_roles"}
	if version.AtLeast(core.Compat1_9) {
		names = append(names, "--accepted_resource_roles_default_behavior")
	}
	if version.AtLeast(core.Compat1_5) {
		names = append(names, "--gpu_scheduling_behavior", "--draining_seconds", "--max_running_deployments")
	}

	notes := []string{fmt.Sprintf("Marathon %s does not report %s, --kill_chunk_size, --http_address or its flags for metrics, such "+
		"as --metrics_statsd. They are left out unless you pass them. With sudo on a machine of Marathon, this command reads them itself.",
		r.Info.Version, strings.Join(names, ", "))}
	if l.flags[rolesFlag] != "" {
		notes = append(notes, "As is the default on DC/OS, apps without acceptedResourceRoles will stay off public agents.")
	}
	return notes
}

const tokenNote = "Stadion does not accept DC/OS tokens from clients. Give the clients users with --http_credentials_file."

// serverCommand holds the flags of the servers that would take over. A rehearsal prints them as a command of "stadion setup", or of
// "stadion server" if the operator has an etcd. It contains no credentials.
type serverCommand struct {
	flags         [][]string // each flag with its value, if it has one
	inherited     int        // number of leading flags that describe Marathon; the operator has given the others
	etcdEndpoints string     // empty if the operator has not specified any
	notes         []string   // instructions for settings that the operator must add

	url       string // of Marathon, without credentials
	local     *localMarathon
	rehearsal *takeover.Rehearsal
	hasToken  bool // the operator has given a DC/OS token instead of a password
}

// reportedFlags returns the values of the inheritedFlags and launchLimits in Marathon's /v2/info. A flag that is not reported has
// the value "".
func reportedFlags(r *takeover.Rehearsal) map[string]string {
	var info struct {
		Marathon   map[string]any        `json:"marathon_config"`
		ZooKeeper  map[string]any        `json:"zookeeper_config"`
		Subscriber struct{ Type string } `json:"event_subscriber"`
	}
	_ = json.Unmarshal(r.Info.Raw, &info) // The rehearsal has rejected an invalid response.

	reported := map[string]string{}
	for _, name := range inheritedFlags {
		reported[name] = formatFlagValue(cmp.Or(info.Marathon[name], info.ZooKeeper[name]))
	}
	for name := range launchLimits {
		reported[name] = formatFlagValue(info.Marathon[name])
	}
	reported["launch_tokens"] = formatFlagValue(info.Marathon["launch_token"])
	reported["enable_features"] = formatFlagValue(info.Marathon["features"])
	reported["event_subscriber"] = info.Subscriber.Type
	return reported
}

// newServerCommand derives the command from Marathon's configuration and from the flags of the rehearsal.
func newServerCommand(r *takeover.Rehearsal, rehearsal *flags.Values, local *localMarathon) *serverCommand {
	c := &serverCommand{etcdEndpoints: rehearsal.Migration.EtcdEndpoints, local: local, rehearsal: r,
		hasToken: rehearsal.Takeover.TokenFile != ""}
	c.url = takeover.WithoutCredentials(rehearsal.Migration.URL)
	c.add("ssl_ca_file", rehearsal.Migration.CAFile)

	given := rehearsal.Given()
	version, _ := core.ParseCompatVersion(r.Info.Version) // The rehearsal reports an unsupported version.
	reported := reportedFlags(r)
	features := strings.Split(reported["enable_features"], ",")
	for _, name := range inheritedFlags {
		value := reported[name]
		switch name {
		case "master":
			value = c.withoutMasterCredentials(cmp.Or(rehearsal.Mesos.Master, value, r.Info.MesosURL))
		case "secrets_in_process_arguments": // Marathon's agents are not prepared to download the variables.
			value = strconv.FormatBool(r.HasSecretVariables)
		case "new_group_enforce_role":
			value = strings.ToLower(value)
		case "enable_features":
			isUnknown := func(feature string) bool { return !slices.Contains(flags.Features(), feature) }
			value = strings.Join(slices.DeleteFunc(slices.Clone(features), isUnknown), ",")
		case "maintenance_mode":
			if value == "" && version.Before(core.Compat1_8) {
				value = strconv.FormatBool(slices.Contains(features, flags.MaintenanceFeature))
			}
		case "gpu_scheduling_behavior":
			if version.Before(core.Compat1_8) && slices.Contains(features, "gpu_resources") {
				value = "unrestricted" // the default of these releases
			}
		}

		if override, isGiven := given[name]; isGiven && name != "master" {
			value = override
		}
		c.add(name, value)
	}

	// Marathon also reports its defaults, so only another value shows that the operator has set a limit. A limit from
	// Marathon's process is among the given flags.
	for _, name := range slices.Sorted(maps.Keys(launchLimits)) {
		if _, isGiven := given[name]; !isGiven && reported[name] != launchLimits[name] {
			c.add(name, reported[name])
		}
	}

	if p := r.Identity.Principal; p != nil {
		c.add("mesos_authentication_principal", *p)
	}
	c.add("mesos_authentication", strconv.FormatBool(rehearsal.MesosAuth.IsEnabled))
	c.add("mesos_authentication_secret_file", rehearsal.MesosAuth.SecretFile)

	c.inherited = len(c.flags)
	c.addGiven(given)
	c.addNotes(r, rehearsal)
	c.notes = slices.Concat(c.notes, local.hiddenFlagsNotes(r), r.ClientNotes)
	return c
}

// acceptPublicClients adds the addresses with which a server without users accepts every client, unless the operator has given one.
func (c *serverCommand) acceptPublicClients(given map[string]string) {
	if given["http_address"] != "" || given["https_address"] != "" {
		return
	}

	addresses := [][]string{{"--http_address", "0.0.0.0"}, {"--https_address", "0.0.0.0"}}
	c.flags = slices.Insert(c.flags, c.inherited, addresses...)
	c.inherited += len(addresses)
	c.notes = append(c.notes, "Marathon has a public address and no password, so the servers will run the commands of every client too. "+
		"Remove --http_address and --https_address to accept only private networks, or add --http_credentials_file.")
}

// addGiven appends the other server flags that the operator has given to the rehearsal, except for credentials.
func (c *serverCommand) addGiven(given map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		flag, isServerFlag := flags.Server.Lookup(name)
		isHandled := slices.Contains(inheritedFlags, name) || slices.Contains(c.args(), "--"+name) ||
			slices.Contains([]string{"zk", "etcd_endpoints", "hostname", "mesos_authentication_secret"}, name)
		hasOwnNote := name == "http_credentials" && c.needsPassword()
		if !isServerFlag || isHandled || hasOwnNote || flag.Support == flags.NoEffect {
			continue
		}

		if flag.IsSecret {
			c.notes = append(c.notes, "Add --"+name+", whose value is not printed.")
		} else {
			c.add(name, given[name])
		}
	}
}

// formatFlagValue formats a decoded JSON value as a flag value. It returns "" for null.
func formatFlagValue(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		words := make([]string, len(v))
		for n := range v {
			words[n] = formatFlagValue(v[n])
		}
		return strings.Join(words, ",")
	}
	return fmt.Sprint(v)
}

// add appends a flag unless its value is empty or the default.
func (c *serverCommand) add(name, value string) {
	flag, _ := flags.Server.Lookup(name)
	if value == "" || value == flag.Default {
		return
	}

	switch {
	case flag.Kind != flags.KindBool:
		c.flags = append(c.flags, []string{"--" + name, value})
	case value == "true":
		c.flags = append(c.flags, []string{"--" + name})
	default:
		c.flags = append(c.flags, []string{"--disable_" + name})
	}
}

func (c *serverCommand) withoutMasterCredentials(master string) string {
	stripped := takeover.WithoutMasterCredentials(master)
	if stripped != master {
		c.notes = append(c.notes, "Marathon's --master contains credentials. Add them to --master.")
	}
	return stripped
}

// addNotes adds a note for each setting that the operator must supply because /v2/info does not report it.
func (c *serverCommand) addNotes(r *takeover.Rehearsal, rehearsal *flags.Values) {
	note := func(applies bool, text string) {
		if applies {
			c.notes = append(c.notes, text)
		}
	}

	note(c.hasToken, tokenNote)
	note(c.needsPassword(), "Marathon requires a password. Put user:password@ into --takeover_from, and give Stadion "+
		"the same users with --http_credentials_file.")
	note(r.ZooKeeper.Redacted || rehearsal.IsSet("zk"), "Add --zk with Marathon's ZooKeeper URL, including its "+
		"credentials.")
	note(r.ForwardsHTTPS, "Marathon forwards requests over HTTPS. Add --disable_http, --ssl_cert_file and "+
		"--ssl_key_file.")
	note(r.Identity.Principal == nil, "Mesos did not report Marathon's principal. If Marathon has one, add "+
		"--mesos_authentication_principal.")
	note(rehearsal.IsSet("mesos_authentication_secret"), "Add the Mesos secret with --mesos_authentication_secret_file.")
	note(r.HasSecretVariables, "As under Marathon, secret variables are visible in the arguments of processes on the agents. To end "+
		"that for DOCKER containers, prepare the agents and remove --secrets_in_process_arguments.")
	note(r.MarathonLBNote != "", r.MarathonLBNote)
	note(os.Getenv("LIBPROCESS_SSL_ENABLED") != "", "Give the servers the same LIBPROCESS_SSL_* variables as this command.")

	c.notes = append(c.notes, rehearsal.Warnings()...)
	version, _ := core.ParseCompatVersion(r.Info.Version) // The rehearsal reports an unsupported version.
	note(version.AtLeast(core.Compat1_5), "If a backup job uses an s3: location without keys, add --backup_location with an object "+
		"in the same folder. Marathon does not report these locations.")
}

// args returns the arguments that come from Marathon's configuration.
func (c *serverCommand) args() []string {
	return append([]string{"--takeover_from", c.url}, slices.Concat(c.flags[:c.inherited]...)...)
}

// printedValue replaces the path of a temporary copy, which only this process can open.
func (c *serverCommand) printedValue(flag, value string) string {
	path := strings.TrimPrefix(value, "file://")
	origin, isCopy := c.local.origins[path]
	switch {
	case !isCopy:
		return value
	case flag == "--ssl_ca_file":
		return "PEM file with the certificates of " + origin
	case !strings.HasPrefix(origin, "/"):
		return "file with " + origin
	}
	return strings.Replace(value, path, origin, 1)
}

// needsPassword reports whether the operator must add Marathon's password on a machine without Marathon.
func (c *serverCommand) needsPassword() bool { return c.rehearsal.RequiresPassword && !c.hasToken }

func (c *serverCommand) print(out io.Writer) {
	switch {
	case c.etcdEndpoints != "":
		fmt.Fprintln(out, "To take over with your own etcd, run this command on each Stadion host:")
		serverFlags := append([][]string{{"--takeover_from", c.url}}, c.flags...)
		c.printCommand(out, "stadion server", serverFlags, "--etcd_endpoints "+takeover.ShellQuote(c.etcdEndpoints),
			`--hostname "$(hostname -f)"`)
	case c.local.Marathon == nil:
		fmt.Fprintln(out, "To take over, run this command on the first server:")
		c.printCommand(out, setupCommand, c.remoteFlags())
	default:
		fmt.Fprintln(out, "To take over, run this command on this machine. It copies Marathon's settings and credentials.")
		c.printCommand(out, setupCommand, c.localFlags())
		fmt.Fprintln(out, "On a machine without Marathon, use the next command instead. "+
			"Copy the files that it names, and add any credentials that the notes below mention.")
		c.printCommand(out, setupCommand, c.remoteFlags())
	}

	for _, note := range c.notes {
		fmt.Fprintln(out, "Note:", note)
	}
	fmt.Fprintln(out)
}

const setupCommand = "sudo stadion setup"

// printCommand prints a command with one flag per line. The shellWords are appended without quoting.
func (c *serverCommand) printCommand(out io.Writer, command string, flagList [][]string, shellWords ...string) {
	lines := []string{command}
	for _, flag := range flagList {
		words := make([]string, len(flag))
		for n, word := range flag {
			words[n] = takeover.ShellQuote(c.printedValue(flag[0], word))
		}
		lines = append(lines, strings.Join(words, " "))
	}
	fmt.Fprintf(out, "\n  %s\n\n", strings.Join(append(lines, shellWords...), " \\\n    "))
}

// localFlags returns the flags that setup needs on the machine of the Marathon whose process has been read.
func (c *serverCommand) localFlags() [][]string {
	list := [][]string{{"--takeover_from", c.printedURL(c.local.flags["takeover_from"] == "")}}
	for _, flag := range c.flags {
		name := strings.TrimPrefix(strings.TrimPrefix(flag[0], "--"), "disable_")
		if name == "ssl_ca_file" {
			name = "from_ca_file"
		}
		if _, isOperators := c.local.operator[name]; isOperators || c.local.operator["disable_"+name] != "" {
			list = append(list, flag)
		}
	}
	return list
}

// remoteFlags returns the flags that setup needs on a machine without Marathon. Clients will move to that machine, so it gets
// Marathon's ports, and needs a certificate that they trust.
func (c *serverCommand) remoteFlags() [][]string {
	list := append([][]string{{"--takeover_from", c.printedURL(true)}}, c.flags...)
	if c.local.Marathon == nil {
		return list
	}

	for _, name := range []string{"http_port", "https_port"} {
		flag, _ := flags.Server.Lookup(name)
		if port := c.local.Flags[name]; port != "" && port != flag.Default && c.local.operator[name] == "" {
			list = append(list, []string{"--" + name, port})
		}
	}
	if c.local.HTTPSAddress() != "" && c.local.operator["ssl_cert_file"] == "" {
		list = append(list, []string{"--ssl_cert_file", "PEM file with a key and a certificate for the names of Marathon and this server"})
	}
	return list
}

// printedURL returns Marathon's URL. It has a placeholder for the password if the command cannot find the password itself.
func (c *serverCommand) printedURL(lacksPassword bool) string {
	if lacksPassword && c.needsPassword() {
		return strings.Replace(c.url, "://", "://USER:PASSWORD@", 1)
	}
	return c.url
}
