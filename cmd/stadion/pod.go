package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/setup"
	"stadion/core/envproxy"
	"stadion/leader/election"
	"stadion/offers/kubernetes"
)

// podLayout holds the files of a pod of the Helm chart.
var podLayout = installation.Layout{Root: member.Root}

// isInChartPod reports whether a command uses the etcd member of a pod of the Helm chart.
func isInChartPod(f *flags.Values) bool {
	return f.Given()["etcd_endpoints"] == "file://"+podLayout.Path(installation.EndpointsFile)
}

// memberMain implements member.Command. Its container has the same variables as the server's.
func memberMain(args []string) int {
	return serviceMain(func(ctx context.Context) error { return runMember(ctx, args) })(nil)
}

func runMember(ctx context.Context, args []string) error {
	set := flag.NewFlagSet(member.Command, flag.ContinueOnError)
	namespace := set.String("namespace", "", "Namespace of the Secret")
	secretName := set.String("secret", "", "Name of the Secret with the credentials")
	peers := set.String("peers", "", "Comma-separated DNS names of all pods")
	services := set.String("service_names", "", "Comma-separated DNS names of the API's Service")
	apiCAFile := set.String("api_ca_file", "", "CA of the operator's own certificate for the API")
	appsNamespace := set.String("remove_finalizers", "", "Namespace whose pods to release after an uninstallation, instead of running etcd")
	if err := set.Parse(args); err != nil {
		return exitWith(exitFlag, "%w", err)
	}
	if *appsNamespace != "" {
		return kubernetes.RemoveFinalizers(ctx, *appsNamespace)
	}

	log, err := newLogger("info")
	if err != nil {
		return err
	}
	secret, err := kubernetes.NewInstallationSecret(*namespace, *secretName)
	if err != nil {
		return err
	}

	// The server's flags are not parsed, so that a mistake in one of them does not stop etcd.
	settings := installation.Environment{}
	for _, name := range []string{"hostname", "external_url", "etcd_prefix", "zk"} {
		settings[installation.Variable(name)] = os.Getenv(installation.Variable(name))
	}

	envproxy.Exempt("*") // The transport between etcd's members has no option for this.
	return member.Run(ctx, member.Config{
		Layout:       podLayout,
		Host:         settings.Flag("hostname"),
		Peers:        strings.Split(*peers, ","),
		ServiceNames: strings.Split(*services, ","),
		Settings:     settings,
		UsersDir:     "/users",
		ProbeAddress: ":8081",
		APICAFile:    *apiCAFile,
		Secret:       secret,
		Log:          log,
	})
}

// awaitQuorum waits until etcd has a quorum, and returns false if ctx is canceled first. A server that exited instead would be
// restarted with a growing delay, and "kubectl exec" could not run "stadion recover" in its container.
func awaitQuorum(ctx context.Context, f *flags.Values, log *zap.Logger) bool {
	const logInterval = time.Minute
	for loggedAt := (time.Time{}); ctx.Err() == nil; {
		// The files are read for each attempt, because an empty volume may still get another CA.
		o, err := storeOptions(f)
		if err != nil {
			return true // The server reports the invalid flag.
		}

		start := time.Now()
		client, err := election.Dial(ctx, o.Etcd)
		if err == nil {
			_ = client.Close()
			return true
		}

		if time.Since(loggedAt) > logInterval {
			log.Warn("waiting for etcd; the log of the container member has the reason", zap.Error(err),
				zap.String("remedy", "if the other servers will never return, run stadion recover in a pod that has data"))
			loggedAt = time.Now()
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second - time.Since(start)):
		}
	}
	return false
}

// canRestartInPod reports whether a server that has stopped with an error can start again in the same process. A leader may stop
// when etcd loses its quorum, and the exit of its container would kill a "stadion recover" that runs there.
func canRestartInPod(err error) bool {
	if errors.Is(err, server.ErrStalled) {
		return false
	}

	code := exitCodeOf(err)
	hasLostContact := code == server.ExitLeadershipLost || code == server.ExitStoreUnreachable
	hasNoticedRecovery := errors.Is(err, election.ErrRolledBack)
	return hasLostContact || hasNoticedRecovery
}

// recoverPod implements stadion recover in a pod of the Helm chart.
func recoverPod(ctx context.Context, f *flags.Values, r setup.Recovery) error {
	archive, err := member.SelectData(ctx, podLayout, f.Hostname, r.Backup, os.Stdout)
	if errors.Is(err, installation.ErrHasQuorum) {
		return recoverStore(ctx, f)
	}
	if err != nil {
		return withSetupExitCode(err)
	}

	restored, err := loadSelectedData(ctx, archive)
	if err != nil {
		return withSetupExitCode(err)
	}

	fmt.Println("This pod will start a new etcd cluster. The other pods will set their data aside and join it.")
	err = r.Approve(os.Stdout, func() (err error) {
		archive.EngineCheck, err = checkEngines(ctx, f, restored, f.Force, 0)
		return err
	})
	if err != nil || r.IsDryRun {
		return withSetupExitCode(err)
	}

	if err := member.Recover(ctx, f.Hostname, archive); err != nil {
		return withSetupExitCode(err)
	}
	fmt.Println(`Recovered the cluster. The servers continue by themselves. Check them with "stadion cluster".`)
	return nil
}
