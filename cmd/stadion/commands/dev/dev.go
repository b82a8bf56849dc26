package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/cmd/stadion/commands/dev/relay"
	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/serve"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/core/atomicfile"
	"stadion/marathonapi/gateway"
	"stadion/offers/minimesos"
)

const (
	devEtcdTickMs     = 10          // etcd's heartbeat interval in milliseconds, which can be short with one member
	devEtcdElectionMs = 100         // etcd's election timeout in milliseconds
	devEtcdTxnOps     = 1024        // maximum number of operations per transaction
	etcdStartTimeout  = time.Minute // startup timeout; allows for a slow disk
	etcdStartAttempts = 10          // attempts to find two free ports
	hintDelay         = time.Second // time to wait for tasks to exit before logging a hint
)

// Command returns "stadion dev". The server serves manualFiles at /docs.
func Command(manualFiles fs.FS) *cobra.Command {
	run := func(ctx context.Context, f *flags.Values) error { return runDev(ctx, f, manualFiles) }
	return frame.NewCommand(flags.Dev, frame.RequireLinux(runtime.GOOS, run))
}

// runDev implements stadion dev. It runs everything in one process until ctx is canceled, and then stops the server,
// the tasks and etcd, in that order.
func runDev(ctx context.Context, f *flags.Values, manualFiles fs.FS) error {
	dirName := "dev"
	if f.IsDemo {
		dirName = "demo" // The shop must not appear in a plain stadion dev.
		if err := setDemoFlags(f); err != nil {
			return err
		}
	}

	log, err := frame.NewLogger(f.LoggingLevel)
	if err != nil {
		return err
	}

	dir, err := ensureDataDir(f.Emulator.Dir, dirName)
	if err != nil {
		return err
	}
	unlock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer unlock()
	log.Info("using data directory", zap.String("dir", dir))

	for _, name := range []string{"master", "etcd_endpoints"} {
		if f.IsSet(name) {
			return server.Errorf(server.ExitFlag, "--%s is not supported, because stadion dev runs its own Mesos and etcd; "+
				"use stadion server to connect to an existing cluster", name)
		}
	}

	// A user who passes --kubeconfig expects apps to run on Kubernetes. Mesos stays enabled, so that the user can try
	// "stadion move".
	f.PrefersKubernetes = true

	// Write the audit log to a file. Its entries contain whole definitions and would make other log messages hard to
	// find.
	if err := f.SetDefaults(map[string]string{"audit_log_file": filepath.Join(dir, "audit.log")}); err != nil {
		return err
	}
	log.Info("writing the audit log", zap.String("file", f.Access.AuditFile))

	if err := useDevSecretsKey(f, dir); err != nil {
		return err
	}

	// A user who passes the flag states that production has it too.
	f.SecretPolicy.WarnsOfProcessArguments = !f.IsSet("secrets_in_process_arguments") && !f.IsDemo

	listeners, err := server.Listen(options.HTTP(f))
	if err != nil {
		return err
	}

	etcd, endpoint, err := startEtcd(filepath.Join(dir, "etcd"), freeLoopbackURL, etcdFatalHook{dir: dir})
	if err != nil {
		return server.Errorf(server.ExitStoreUnreachable, "start the embedded etcd in %s: %w%s", dir, err, diskFullAdvice(dir, err))
	}
	defer etcd.Close()
	log.Info("embedded etcd is listening", zap.String("endpoint", endpoint))

	embedded, stopGateway, err := startDevGateway(ctx, f, listeners, log)
	if err != nil {
		return err
	}
	defer stopGateway()

	emulator := MinimesosOptions{Emulator: f.Emulator, Log: log, KeepsVolumes: true}
	emulator.Dir = filepath.Join(dir, "mesos")
	if relays := newRelays(embedded, dir, log); relays != nil {
		defer relays.Close()
		emulator.NameServer = relays.NameServer
	}

	cluster, err := StartMinimesos(emulator)
	if err != nil {
		return err
	}
	defer stopTasks(cluster, log)

	// Agents of an earlier run may have been removed. Their tasks may still hold ports that the remaining agents offer.
	if err := cluster.KillRemovedAgents(); err != nil {
		log.Warn("cannot kill the tasks of removed agents; they may still be running", zap.Error(err))
	}
	log.Info("emulated Mesos is listening", zap.String("url", "http://"+cluster.Addr()))

	log.Info("production differs: commands run as nobody, exec is off, and secrets need a Mesos that requires credentials",
		zap.String("manual", "http://"+listeners.Addr().String()+"/docs/production#differences-from-stadion-dev"))

	for name, value := range map[string]string{"etcd_endpoints": endpoint, "master": "http://" + cluster.Addr()} {
		if err := f.Set(name, value); err != nil {
			return err
		}
	}
	f.Store.MaxTxnOps = devEtcdTxnOps

	if f.Kubeconfig != "" {
		fmt.Fprint(os.Stderr, describeTrial(f))
		defer fmt.Fprint(os.Stderr, describeLeftovers(f))
	}

	run := func(ctx context.Context, onReady func(url string)) error {
		return runServer(ctx, f, listeners, log, func() (server.Options, error) {
			o, err := devOptions(f, embedded, log, manualFiles)
			o.OnReady = onReady
			return o, err
		})
	}
	if f.IsDemo {
		return serveDemo(ctx, f, dir, run)
	}
	return run(ctx, nil)
}

// devOptions returns the options of the server. The gateway may be nil.
func devOptions(f *flags.Values, embedded *gateway.Gateway, log *zap.Logger, manualFiles fs.FS) (server.Options, error) {
	o, err := serve.Options(f, log, manualFiles)
	if err != nil {
		return o, err
	}
	o.Store.Exclusive = true
	o.Access.AllowedHost = f.Hostname
	o.Machine.MassLossMin = 0 // Disable safe mode, because all tasks are expected to be lost at each restart.

	if embedded != nil {
		o.API.AppURL = embedded.AppURL
	}
	if f.Kubeconfig != "" {
		o.API.Kubectl = kubectlCommand(f)
	}

	// The default kill delay protects other load balancers. The embedded gateway confirms each removal instead.
	hasOwnProxy := embedded != nil && f.Gateway.HTTP+f.Gateway.HTTPS != ""
	if hasOwnProxy && !o.Machine.IsKillDelaySet {
		o.Machine.KillDelayMs = 0
	}
	return o, nil
}

// newRelays returns the relays through which containers use the gateway's names, or nil if no gateway serves DNS.
func newRelays(g *gateway.Gateway, dir string, log *zap.Logger) *relay.Set {
	if g == nil {
		return nil
	}
	addr, ok := g.DNSAddr()
	if !ok {
		return nil
	}
	return relay.NewSet(relay.Gateway{DNS: addr, Table: g.Table}, dir, log)
}

// useDevSecretsKey makes a key in the data directory the default of --secrets_key_file, and creates that key if it is missing.
func useDevSecretsKey(f *flags.Values, dir string) error {
	file := filepath.Join(dir, "secrets.key")
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		err := atomicfile.Replace(file, func(out *os.File) error {
			_, err := out.WriteString(rand.Text() + rand.Text() + "\n")
			return err
		})
		if err != nil {
			return server.Errorf(server.ExitFlag, "create the key for secrets: %w%s", err, diskFullAdvice(dir, err))
		}
	}
	return f.SetDefaults(map[string]string{"secrets_key_file": file})
}

// stopTasks terminates all tasks and waits until they exit or their grace periods expire. A second signal kills them
// immediately.
func stopTasks(cluster *minimesos.Cluster, log *zap.Logger) {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	hint := time.AfterFunc(hintDelay, func() {
		log.Info("waiting for tasks to exit within their grace period; press Ctrl-C again to kill them now")
	})
	cluster.KillTasks(interrupted)
	hint.Stop()
	_ = cluster.Close(true)
}

// ensureDataDir returns the absolute path of the data directory and creates it if necessary. The default is a directory
// with the given name below the user's state directory.
func ensureDataDir(configured, defaultName string) (string, error) {
	dir := configured
	if dir == "" {
		base := os.Getenv("XDG_STATE_HOME")
		if base == "" {
			home, err := os.UserHomeDir()
			if err != nil {
				return "", server.Errorf(server.ExitFlag, "cannot determine the data directory; set --data_dir: %w", err)
			}
			base = filepath.Join(home, ".local", "state")
		}
		dir = filepath.Join(base, "stadion", defaultName)
	}

	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", server.Errorf(server.ExitFlag, "--data_dir: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", server.Errorf(server.ExitFlag, "--data_dir: %w", err)
	}
	return dir, nil
}

// lockDir locks a directory until unlock is called or the process exits. Without this lock, a second process would hang
// without an error while waiting for files that the first process has locked.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, server.Errorf(server.ExitFlag, "--data_dir: %w", err)
	}

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, server.Errorf(server.ExitFlag, "--data_dir %s is in use by another process; "+
			"stop that process or choose another directory", dir)
	}
	return func() { _ = f.Close() }, nil
}

// startEtcd starts a single etcd member with fsync enabled, on two loopback ports that pickURL selects. If a port is
// taken before etcd binds it, startEtcd retries with other ports. Fatal errors are passed to onFatal, and the rest of
// etcd's log is discarded.
func startEtcd(dir string, pickURL func() (url.URL, error), onFatal zapcore.CheckWriteHook) (*embed.Etcd, string, error) {
	for attempt := 1; ; attempt++ {
		e, endpoint, err := tryStartEtcd(dir, pickURL, onFatal)
		if attempt == etcdStartAttempts || !errors.Is(err, syscall.EADDRINUSE) {
			return e, endpoint, err
		}
	}
}

func tryStartEtcd(dir string, pickURL func() (url.URL, error), onFatal zapcore.CheckWriteHook) (*embed.Etcd, string, error) {
	client, err := pickURL()
	if err != nil {
		return nil, "", err
	}
	peer, err := pickURL()
	if err != nil {
		return nil, "", err
	}

	cfg := embed.NewConfig()
	cfg.Name = "dev"
	cfg.Dir = dir
	cfg.ListenClientUrls = []url.URL{client}
	cfg.AdvertiseClientUrls = []url.URL{client}
	cfg.ListenPeerUrls = []url.URL{peer}
	cfg.AdvertisePeerUrls = []url.URL{peer}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.TickMs = devEtcdTickMs
	cfg.ElectionMs = devEtcdElectionMs
	cfg.MaxTxnOps = devEtcdTxnOps
	// Disable etcd's HTTP API, through which any web page in the user's browser could write to etcd.
	cfg.EnableGRPCGateway = false
	cfg.LogLevel = "error"
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop().WithOptions(zap.WithFatalHook(onFatal),
		zap.WithPanicHook(onFatal)))

	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, "", err
	}

	select {
	case <-e.Server.ReadyNotify():
		return e, client.String(), nil
	case err := <-e.Err():
		e.Close()
		return nil, "", err
	case <-time.After(etcdStartTimeout):
		e.Close()
		return nil, "", fmt.Errorf("not ready after %s", etcdStartTimeout)
	}
}

// etcdFatalHook is a log hook that reports a fatal error of the embedded etcd and exits the process. Tasks keep
// running.
type etcdFatalHook struct{ dir string }

func (l etcdFatalHook) OnWrite(entry *zapcore.CheckedEntry, fields []zap.Field) {
	message := entry.Message
	var cause error
	for _, f := range fields {
		if err, ok := f.Interface.(error); ok {
			message += ": " + err.Error()
			cause = err
		}
	}

	fmt.Fprintf(os.Stderr, "stadion: the embedded etcd in %s failed: %s%s. "+
		"Tasks keep running and are recovered at the next start\n", l.dir, message, diskFullAdvice(l.dir, cause))
	os.Exit(server.ExitStoreLost)
}

// diskFullAdvice returns advice to append to the message about a full disk, or "" for other errors.
func diskFullAdvice(dir string, err error) string {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return "; free up space on the disk that holds " + dir +
			", or choose a directory on another disk with --data_dir, and start again"
	}
	return ""
}

func freeLoopbackURL() (url.URL, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return url.URL{}, err
	}
	defer l.Close()
	return url.URL{Scheme: "http", Host: l.Addr().String()}, nil
}
