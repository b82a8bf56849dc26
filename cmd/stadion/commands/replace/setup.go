package replace

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/replace/process"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/cmd/stadion/takeover"
)

// InspectMarathon rehearses the takeover, and applies Marathon's settings to the flags that the operator has not set.
func InspectMarathon(ctx context.Context, f *flags.Values) (*setup.Marathon, error) {
	// In a takeover, --zk has the meaning that the operator expects.
	warnings := slices.DeleteFunc(f.Warnings(), func(warning string) bool { return strings.HasPrefix(warning, "--zk ") })
	source := takeover.Source{URL: f.Takeover.URL, CAFile: f.HTTP.LeaderCAs, TokenFile: f.Takeover.TokenFile, ZooKeeper: f.ZooKeeperURL}
	local := readLocalMarathon(ctx, source, f.Given())
	r, command, err := rehearseServer(ctx, f, local, os.Stdout)
	if err == nil {
		if problem := local.takeAccess(ctx, r); problem != "" {
			r.AddSettingProblem("http_address", problem)
		}
	}
	local.print(os.Stdout)

	_, isUnknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	if isUnknownCA {
		return nil, fmt.Errorf("%w; pass the CA of Marathon's certificate as --ssl_ca_file", err)
	}
	if err != nil {
		return nil, err
	}

	if err := checkRehearsal(r); err != nil {
		return nil, err
	}

	inherited, err := flags.Server.Parse(command.args(), nil)
	if err != nil {
		return nil, err
	}

	notes := slices.Concat(warnings, local.hiddenFlagsNotes(r), r.ClientNotes)
	notes = append(notes, "After setup, add flags to "+installation.SettingsFile+" as MARATHON_<NAME>=value.")
	if f.Takeover.TokenFile != "" {
		notes = append(notes, tokenNote)
	}
	if r.MarathonLBNote != "" && len(f.API.MarathonLB) == 0 {
		notes = append(notes, r.MarathonLBNote)
	}
	fmt.Printf("%s\n%s\n\n", r.Conclusion(), strings.Join(notes, "\n"))

	marathon := &setup.Marathon{Flags: inherited.Given(), RequiresPassword: r.RequiresPassword, ForwardsHTTPS: r.ForwardsHTTPS}
	marathon.Local = setup.LocalSettings{Flags: local.flags, Origins: local.origins}
	if err := local.apply(f, flags.Setup, "takeover_from"); err != nil {
		return nil, err
	}
	return marathon, f.SetDefaults(marathon.Flags)
}

// InspectJoiningMachine takes the addresses of the Marathon on this machine that is one of the members of the election. It also
// takes the certificate if the cluster requires one.
func InspectJoiningMachine(ctx context.Context, f *flags.Values, members []string, needsCertificate bool) setup.LocalSettings {
	local := newLocalMarathon(f.Given())
	local.open(process.FindAt(ctx, members...))
	if local.Marathon == nil {
		return setup.LocalSettings{}
	}

	local.takeAddresses(ctx)
	if needsCertificate {
		local.takeCertificate()
	}
	local.printLists(os.Stdout) // The other settings come from the cluster.
	return setup.LocalSettings{Flags: local.flags, Origins: local.origins}
}

// joinRehearsalTimeout is shorter than the timeout of the step of setup that runs the rehearsal.
const joinRehearsalTimeout = 2 * time.Minute

// RunJoinRehearsal implements setup.RehearseCommand. It returns an error if a joining server could not run the health checks or read
// the secrets of Marathon's apps. An outage of Marathon causes only a warning, so that it cannot prevent the repair of a cluster.
func RunJoinRehearsal(ctx context.Context) error {
	f, err := flags.Server.Parse(nil, os.Environ())
	if err != nil {
		return err
	}
	if _, err := options.Secrets(f, zap.NewNop()); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, joinRehearsalTimeout)
	defer cancel()
	r, _, err := rehearseServer(ctx, f, newLocalMarathon(f.Given()), io.Discard)
	if err != nil {
		fmt.Println("  Warning: the health checks could not be run from this machine:", err)
		return nil
	}
	return r.MachineErr()
}

// rehearseServer rehearses the takeover that a server with the given flags would perform.
func rehearseServer(ctx context.Context, f *flags.Values, local *localMarathon,
	out io.Writer) (*takeover.Rehearsal, *serverCommand, error) {
	given := f.Given()
	given["from"] = f.Takeover.URL
	given["from_ca_file"] = f.HTTP.LeaderCAs

	rehearsalFlags, err := flags.Rehearse.Parse(nil, nil)
	if err != nil {
		return nil, nil, err
	}
	if err := options.SetKnownFlags(rehearsalFlags, flags.Rehearse, given); err != nil {
		return nil, nil, err
	}

	return rehearse(ctx, rehearsalFlags, local, out)
}
