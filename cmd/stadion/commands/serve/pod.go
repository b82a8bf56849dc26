package serve

import (
	"context"
	"errors"
	"flag"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/server"
	"stadion/core/ctxtime"
	"stadion/core/envproxy"
	"stadion/leader/election"
	"stadion/offers/kubernetes"
)

// MemberMain implements member.Command. Its container has the same variables as the server's.
func MemberMain(args []string) int {
	return frame.ServiceMain(func(ctx context.Context) error { return runMember(ctx, args) })(nil)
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
		return server.Errorf(server.ExitFlag, "%w", err)
	}
	if *appsNamespace != "" {
		return kubernetes.RemoveFinalizers(ctx, *appsNamespace)
	}

	log, err := frame.NewLogger("info")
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
		Layout:       options.PodLayout,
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
		o, err := options.Store(f)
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
		ctxtime.Sleep(ctx, time.Second-time.Since(start))
	}
	return false
}

// canRestartInPod reports whether a server that has stopped with an error can start again in the same process. A leader may stop
// when etcd loses its quorum, and the exit of its container would kill a "stadion recover" that runs there.
func canRestartInPod(err error) bool {
	if errors.Is(err, server.ErrStalled) {
		return false
	}

	code := frame.ExitCodeOf(err)
	hasLostContact := code == server.ExitLeadershipLost || code == server.ExitStoreUnreachable
	hasNoticedRecovery := errors.Is(err, election.ErrRolledBack)
	return hasLostContact || hasNoticedRecovery
}
