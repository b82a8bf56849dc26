package options

import (
	"errors"
	"maps"
	"os"
	"strings"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/server"
)

// PodLayout holds the files of a pod of the Helm chart.
var PodLayout = installation.Layout{Root: member.Root}

// IsInChartPod reports whether a command uses the etcd member of a pod of the Helm chart.
func IsInChartPod(f *flags.Values) bool {
	return f.Given()["etcd_endpoints"] == "file://"+PodLayout.Path(installation.EndpointsFile)
}

// UseMachineSettings gives a command the settings of this machine's server, so that the operator need not repeat them. The
// command then runs as the server's user. It does nothing if the command has its own --etcd_endpoints or the machine was not
// set up by "stadion setup".
func UseMachineSettings(f *flags.Values, command flags.Command) error {
	layout := installation.Layout{}
	if f.IsSet("etcd_endpoints") || !layout.Has(installation.CAFile) {
		return nil
	}

	settings, err := layout.ServerSettings()
	if err != nil {
		return server.Errorf(server.ExitFlag, "read the settings of this machine: %w; run this command with sudo", err)
	}
	if err := installation.BecomeServerUser(); err != nil {
		return err
	}

	values := map[string]string{"to": settings.Flag("takeover_from"), "to_ca_file": settings.Flag("ssl_ca_file")}
	for key, value := range settings {
		name, isFlag := strings.CutPrefix(key, "MARATHON_")
		if isFlag {
			values[strings.ToLower(name)] = value
		} else if os.Getenv(key) == "" {
			err = errors.Join(err, os.Setenv(key, value))
		}
	}
	return errors.Join(err, SetKnownFlags(f, command, values))
}

// SetKnownFlags applies those values that belong to a flag of the command, unless the flag is already set.
func SetKnownFlags(f *flags.Values, command flags.Command, values map[string]string) error {
	known := maps.Clone(values)
	maps.DeleteFunc(known, func(name, value string) bool {
		_, isKnown := command.Lookup(name)
		return !isKnown || value == ""
	})
	return f.SetDefaults(known)
}
