package replace

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/takeover"
	"stadion/core/format"
	"stadion/leader/election"
	"stadion/leader/store"
	"stadion/offers"
)

// TakeoverCommand returns "stadion takeover" with its subcommands.
func TakeoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "takeover",
		Short: "Rehearse, start, revert or finish a takeover from Marathon",
		Long: `To take over from Marathon, run "stadion setup --takeover_from URL", add the
other machines, and then run "stadion takeover start".`,
	}
	c.AddCommand(frame.NewCommand(flags.Rehearse, runRehearse), frame.NewCommand(flags.TakeoverStart, runTakeoverStart),
		frame.NewCommand(flags.Revert, runRevert), frame.NewCommand(flags.Retire, frame.RequireLinux(runtime.GOOS, runRetire)))
	return c
}

// runRehearse implements stadion takeover rehearse. It returns an error if the real takeover would fail.
func runRehearse(ctx context.Context, f *flags.Values) error {
	if f.Migration.URL == "" {
		return server.Errorf(server.ExitFlag, "flag --from is required; set it to the URL of Marathon")
	}

	local := readLocalMarathon(ctx, rehearsalSource(f), f.Given())
	r, command, err := rehearse(ctx, f, local, os.Stdout)
	local.print(os.Stdout)
	if err != nil {
		return err
	}

	command.print(os.Stdout)
	if err := checkRehearsal(r); err != nil {
		return err
	}
	fmt.Println(r.Conclusion(), "Nothing has been changed.")
	return nil
}

func rehearsalSource(f *flags.Values) takeover.Source {
	return takeover.Source{URL: f.Migration.URL, CAFile: f.Migration.CAFile, TokenFile: f.Takeover.TokenFile, ZooKeeper: f.ZooKeeperURL}
}

// rehearse reads Marathon with the flags of a rehearsal and those of the local Marathon, and prints the summary and the comparison
// of the responses. It returns the result and the server command that would take over.
func rehearse(ctx context.Context, f *flags.Values, local *localMarathon, out io.Writer) (*takeover.Rehearsal, *serverCommand, error) {
	if err := local.apply(f, flags.Rehearse, "from"); err != nil {
		return nil, nil, err
	}
	if err := options.SetKnownFlags(f, flags.Rehearse, map[string]string{"from_ca_file": local.flags["ssl_ca_file"]}); err != nil {
		return nil, nil, err
	}

	master, err := options.MasterAccess(f)
	if err != nil {
		return nil, nil, err
	}
	r, err := takeover.Rehearse(ctx, rehearsalSource(f), master)
	if err != nil {
		return nil, nil, server.TakeoverError(err)
	}

	local.complete(r)
	if err := local.apply(f, flags.Rehearse, "from"); err != nil {
		return nil, nil, err
	}

	command := newServerCommand(r, f, local)
	if local.hasPublicClients(ctx, r, f.Migration.URL) {
		command.acceptPublicClients(f.Given())
	}
	serverFlags, err := flags.Server.Parse(command.args(), nil)
	if err != nil {
		return nil, nil, server.Errorf(server.ExitFlag, "%w", err)
	}

	// The command's address comes from a later response than the one that Rehearse has checked.
	if err := takeover.CheckReportedMaster(serverFlags.Mesos.Master); err != nil && f.Mesos.Master == "" {
		return nil, nil, server.TakeoverError(err)
	}

	o, err := options.Server(serverFlags, nil)
	if err != nil {
		return nil, nil, err
	}

	if err := verifyRehearsal(ctx, r, f, serverFlags.Given()); err != nil {
		return nil, nil, err
	}
	if local.Marathon == nil {
		reported := reportedFlags(r)
		r.CheckHiddenSettings(ctx, func(name string) bool { return local.operator[name] != "" || reported[name] != "" })
	}

	fmt.Fprintf(out, "Marathon %s, framework %s\n\n", r.Info.Version, r.Info.FrameworkID)
	r.IsVerbose = f.Migration.IsVerbose
	r.PrintSummary(out)
	if err := r.PrintComparison(ctx, out, o.API); err != nil {
		return nil, nil, server.TakeoverError(err)
	}
	return r, command, nil
}

// verifyRehearsal verifies the launches of a server that has the flags of the rehearsal, and otherwise the inherited ones.
func verifyRehearsal(ctx context.Context, r *takeover.Rehearsal, f *flags.Values, inherited map[string]string) error {
	if err := f.SetDefaults(inherited); err != nil {
		return err
	}

	m, err := options.Machine(f)
	if err != nil {
		return err
	}
	secrets, err := options.Secrets(f, zap.NewNop())
	if err != nil {
		return err
	}

	if policy := m.Offers.Secrets; policy.HasExternalProvider() && policy.Default == "" {
		switch {
		case secrets.Vault == nil:
			policy.Default = offers.ProviderFile
		case secrets.Dir == "":
			policy.Default = offers.ProviderVault
		default:
			return server.Errorf(server.ExitFlag, "--secrets_provider is required with several providers; set it to file or vault")
		}
	}

	f.Takeover.Launch = options.LaunchSettings(f, m.Offers, secrets)
	r.Verify(ctx, f.Takeover)
	return ctx.Err()
}

// checkRehearsal prints the problems that would stop the takeover, and returns an error if there are any.
func checkRehearsal(r *takeover.Rehearsal) error {
	problems := r.PrintProblems(os.Stdout)
	if problems > 0 {
		return server.Errorf(server.ExitFlag, "the takeover would stop because of %s", format.Count(problems, "problem"))
	}
	return nil
}

// runRevert implements stadion takeover revert.
func runRevert(ctx context.Context, f *flags.Values) error { return revertTakeover(ctx, f, false) }

// revertTakeover withdraws the confirmation of a takeover, and then calls takeover.Revert.
func revertTakeover(ctx context.Context, f *flags.Values, onlyCancel bool) error {
	if err := options.UseMachineSettings(f, flags.Revert); err != nil {
		return err
	}
	master, err := options.MasterAccess(f)
	if err != nil {
		return err
	}

	o, client, err := options.DialStore(ctx, f)
	if err != nil {
		return err
	}
	defer client.Close()

	state := store.New(client, store.Fence{}, store.Options{Prefix: o.Prefix})
	cluster := &installation.Cluster{Etcd: client}
	isManaged, err := cluster.IsManaged(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreUnreachable, "withdraw the confirmation of the takeover: %w", err)
	}

	if !f.IsDryRun {
		if _, err := client.Delete(ctx, state.TakeoverConfirmationKey()); err != nil {
			return server.Errorf(server.ExitStoreUnreachable, "withdraw the confirmation of the takeover: %w", err)
		}
	}

	confirm := func(ctx context.Context) bool {
		return f.IsConfirmed || promptYes(ctx, "Hand the cluster back to Marathon?")
	}
	campaign := func(ctx context.Context) (func(), error) {
		host, _ := os.Hostname()
		elector := election.New(client, election.Options{Prefix: o.Prefix, TTL: o.LeaseTTL})
		term, err := elector.Campaign(ctx, "revert@"+cmp.Or(host, "unknown")+":"+strconv.Itoa(os.Getpid()))
		// If resigning fails, the lease expires by itself.
		return func() { _ = term.Resign(context.WithoutCancel(ctx)) }, err
	}

	err = takeover.Revert(ctx, takeover.RevertOptions{
		Source: takeover.Source{
			URL:       f.Migration.URL,
			CAFile:    f.Migration.CAFile,
			ZooKeeper: f.ZooKeeperURL,
			TokenFile: f.Takeover.TokenFile,
		},
		Store:      state,
		Campaign:   campaign,
		Confirm:    confirm,
		HandBack:   cluster.HandBack,
		IsManaged:  isManaged,
		OnlyCancel: onlyCancel,
		Mesos:      master,
		DryRun:     f.IsDryRun,
		Force:      f.Force,
		Out:        os.Stdout,
	})
	return server.TakeoverError(err)
}
