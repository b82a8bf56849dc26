package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/takeover"
	"stadion/core/store"
	"stadion/leader"
	"stadion/offers/mesos"
)

// takeoverFlags are the flags of a server that concern the takeover from Marathon.
var takeoverFlags = []flagRow{
	{"takeover_from", "", text, kept, "takeover",
		"URL of a running Marathon to take over, as http(s)://[user:password@]host:port. Ignored after the takeover"},
	{"takeover_ca_file", "", text, kept, "takeover", "PEM file with additional CAs for Marathon's certificate"},
	{"takeover_mesos_url", "", text, kept, "takeover",
		"URL of the Mesos master to read tasks and agents from (default: the URL that Marathon reports)"},
	{"takeover_force", "false", toggle, kept, "takeover",
		"Take over even if a deployment is running or a task, definition or change would be lost"},
	{"takeover_identity_check", "true", toggle, kept, "takeover",
		"Refuse to start if the role, principal or framework name differs from that of the Marathon that was replaced"},
	{"takeover_fence_updates", "true", toggle, kept, "takeover",
		"Keep the node in Marathon's ZooKeeper pointing at the leader; disable this after retiring Marathon"},
}

// takeoverOptions returns the takeover settings of a server.
func takeoverOptions(f *flagSet, host string) (takeover.Options, error) {
	o := takeover.Options{
		Source: takeover.Source{URL: f.text("takeover_from"), CAFile: f.text("takeover_ca_file"),
			MesosURL: f.text("takeover_mesos_url"), ZooKeeper: f.text("zk")},
		Identity: takeover.Identity{FrameworkName: new(f.text("framework_name")), Role: new(f.text("mesos_role")),
			Principal: new(f.text("mesos_authentication_principal"))},
		Force:             f.on("takeover_force"),
		SkipIdentityCheck: !f.on("takeover_identity_check"),
		SkipFenceUpdates:  !f.on("takeover_fence_updates"),
	}
	if o.URL == "" {
		return o, nil
	}
	if f.text("master") == "" {
		return o, exitWith(exitFlag, "--takeover_from requires --master, because Marathon's tasks run on Mesos")
	}
	if err := o.Validate(); err != nil {
		return o, exitWith(exitFlag, "--takeover_from: %w", err)
	}
	cfg, err := mesosConfig(f, host, nil)
	o.CheckMesos = func(ctx context.Context) error {
		if _, err := mesos.CheckMaster(ctx, cfg); err != nil {
			return fmt.Errorf("check --master: %w", err)
		}
		return nil
	}
	return o, err
}

func takeoverCommand() *cobra.Command {
	c := &cobra.Command{Use: "takeover", Short: "Rehearse or revert a takeover from Marathon",
		Long: `To take over from Marathon, run "stadion takeover rehearse", then the server
command that it prints.`,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return exitWith(exitFlag, "unknown command %q; valid commands are rehearse and revert", args[0])
			}
			return c.Help()
		}}
	c.AddCommand(
		sub("rehearse", "Check a takeover without changing anything", rehearseRows(), runRehearse),
		sub("revert", "Hand the cluster back to Marathon", revertRows(), runRevert))
	return c
}

func rehearseRows() []flagRow {
	return []flagRow{
		{"from", "", text, kept, "rehearse", "URL of Marathon, http(s)://[user:password@]host:port"},
		{"from_ca_file", "", text, kept, "rehearse", "PEM file with additional CAs for Marathon's certificate"},
		{"zk", "", text, kept, "rehearse",
			"Marathon's ZooKeeper URL, needed if it contains credentials (default: the URL that Marathon reports)"},
		{"master", "", text, kept, "rehearse", "Mesos masters for the server (default: Marathon's --master)"},
		{"mesos_url", "", text, kept, "rehearse",
			"URL of the Mesos master to read tasks and agents from (default: the URL that Marathon reports)"},
		{"mesos_authentication_principal", "", text, kept, "rehearse",
			"Marathon's principal (default: the principal that Mesos reports)"},
		{"etcd_endpoints", "", text, kept, "rehearse", "etcd URLs to include in the printed server command"},
	}
}

// runRehearse implements stadion takeover rehearse. It returns an error if the real takeover would fail.
func runRehearse(ctx context.Context, f *flagSet) error {
	if f.text("from") == "" {
		return exitWith(exitFlag, "flag --from is required: the URL of Marathon")
	}
	r, err := takeover.Rehearse(ctx, takeover.Source{URL: f.text("from"), CAFile: f.text("from_ca_file"),
		MesosURL: f.text("mesos_url"), ZooKeeper: f.text("zk")}, f.text("mesos_authentication_principal"))
	if err != nil {
		return server.TakeoverError(err)
	}
	command, err := newServerCommand(r, f)
	if err != nil {
		return err
	}
	flags := newFlagSet("server", serverRows())
	if err := flags.parse(command.args(), nil); err != nil {
		return err
	}
	o, err := serverOptions(flags, nil)
	if err != nil {
		return err
	}
	fmt.Printf("Marathon %s, framework %s\n\n", r.Info.Version, r.Info.FrameworkID)
	r.PrintItems(os.Stdout)
	if err := r.PrintComparison(ctx, os.Stdout, o.API); err != nil {
		return server.TakeoverError(err)
	}
	command.print(os.Stdout)
	if err := errors.Join(r.Problems, o.Takeover.CheckMesos(ctx)); err != nil {
		return exitWith(exitFlag, "the takeover would stop because of these problems:\n%w", err)
	}
	fmt.Println("The rehearsal found no problems and changed nothing.")
	return nil
}

func revertRows() []flagRow {
	rows := []flagRow{
		{"to", "", text, kept, "revert",
			"URL of Marathon, http(s)://[user:password@]host:port (default: the takeover's URL without credentials)"},
		{"to_ca_file", "", text, kept, "revert", "PEM file with additional CAs for Marathon's certificate"},
		{"dry_run", "false", toggle, kept, "revert", "Only list what Marathon would kill or destroy"},
		{"force", "false", toggle, kept, "revert",
			"Continue even if Marathon would destroy persistent volumes or start duplicates of tasks"},
	}
	return append(rows, slices.DeleteFunc(storeRows(), func(r flagRow) bool {
		return r.name == "force" || r.name == "logging_level"
	})...)
}

// runRevert implements stadion takeover revert.
func runRevert(ctx context.Context, f *flagSet) error {
	o, client, err := dialStore(ctx, f)
	if err != nil {
		return err
	}
	defer client.Close()
	campaign := func(ctx context.Context) (func(), error) {
		host, _ := os.Hostname()
		election := leader.New(client, leader.Options{Prefix: o.Prefix, TTL: o.LeaseTTL})
		term, err := election.Campaign(ctx, "revert@"+cmp.Or(host, "unknown")+":"+strconv.Itoa(os.Getpid()))
		return func() { _ = term.Resign(context.WithoutCancel(ctx)) }, err // The lease also expires by itself.
	}
	return server.TakeoverError(takeover.Revert(ctx, takeover.RevertOptions{
		Source: takeover.Source{URL: f.text("to"), CAFile: f.text("to_ca_file"), ZooKeeper: f.text("zk")},
		Store:  store.New(client, store.Fence{}, store.Options{Prefix: o.Prefix}), Campaign: campaign,
		DryRun: f.on("dry_run"), Force: f.on("force"), Out: os.Stdout}))
}
