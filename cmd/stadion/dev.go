package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/cmd/stadion/server"
	"stadion/offers/minimesos"
)

// devRows are the flags of stadion dev beside those of the server.
func devRows() []flagRow {
	return []flagRow{
		{"data_dir", "", text, kept, "dev", "directory of etcd, the sandboxes and Mesos's state; default: stadion/dev in the user's state directory"},
		{"mesos_port", "0", number, kept, "dev", "port of the emulated Mesos; 0: any"},
		{"agents", "1", number, kept, "dev", "agents the machine is divided into; 0: a cluster without offers"},
		{"resources", "", text, kept, "dev", "resources of each agent, as for the Mesos agent; default: this machine's, divided"},
		{"attributes", "", text, kept, "dev", "attributes of each agent, as for the Mesos agent; %d becomes the agent's number"},
		{"secrets_dir", "", text, kept, "dev", secretsDirHelp},
		{"simulated", "false", toggle, kept, "dev", "tasks are rows, no processes are started"},
	}
}

const (
	devTick     = 10  // milliseconds; one member needs no patience
	devElection = 100 // milliseconds
	devLease    = 60  // seconds; nobody else can lead here, so a busy machine must not cost the lead
	// operations per transaction; a member of our own may take more than etcd's default of 128
	devTxnOps = 1024
	etcdStart = time.Minute // a disk may be slow
	etcdTries = 10          // pairs of ports
	devQuiet  = time.Second // for which tasks end without a word
)

// devDefaults are what the server's flags are here unless they are given. Whoever reaches the server runs commands as
// this user, so nobody else's machine does; with a principal tasks can have persistent volumes.
var devDefaults = map[string]string{"http_address": loopback, "https_address": loopback, "hostname": loopback,
	"mesos_authentication_principal": "stadion", "etcd_lease_ttl": strconv.Itoa(devLease),
	"etcd_max_txn_ops": strconv.Itoa(devTxnOps), "task_exec": "true"}

const loopback = "127.0.0.1"

// runDev runs everything in one process until it is told to stop, then ends it in order: server, tasks, etcd.
func runDev(ctx context.Context, f *flagSet) error {
	log, err := newLogger(f.text("logging_level"))
	if err != nil {
		return err
	}
	dir, err := dataDir(f.text("data_dir"))
	if err != nil {
		return err
	}
	unlock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer unlock()
	log.Info("state is kept in " + dir)
	for _, name := range []string{"master", "etcd_endpoints"} {
		if f.given(name) {
			return exitWith(exitFlag, "--%s: stadion dev brings its own Mesos and etcd; for others there is stadion server", name)
		}
	}
	if err := f.fill(devDefaults); err != nil {
		return err
	}
	if f.text("kubeconfig") != "" { // who names a cluster wants to see apps there; Mesos stays, to try a move
		if err := f.fill(map[string]string{"default_engine": "kubernetes"}); err != nil {
			return err
		}
	}
	l, err := server.Listen(httpOptions(f))
	if err != nil {
		return err
	}
	etcd, endpoint, err := startEtcd(filepath.Join(dir, "etcd"), freeURL, lastWords{dir: dir})
	if err != nil {
		return exitWith(exitStoreUnreachable, "start the embedded etcd in %s: %w%s", dir, err, remedy(dir, err))
	}
	defer etcd.Close()
	log.Info("etcd listens on " + endpoint + "; for a backup: stadion backup --etcd_endpoints " + endpoint + " FILE")
	cluster, err := startMinimesos(minimesosOptions{port: f.int("mesos_port"), agents: f.int("agents"),
		dir: filepath.Join(dir, "mesos"), secrets: f.text("secrets_dir"),
		resources: f.text("resources"), attributes: f.text("attributes"), simulated: f.on("simulated"), log: log})
	if err != nil {
		return err
	}
	defer endTasks(cluster, log)
	if err := cluster.KillRemovedAgents(); err != nil { // now: they hold ports that the other agents offer
		log.Warn("tasks of an agent of an earlier start may be left: " + err.Error())
	}
	log.Info("the emulated Mesos listens on http://" + cluster.Addr())
	for name, value := range map[string]string{"etcd_endpoints": endpoint, "master": cluster.Addr()} {
		if err := f.fs.Set(name, value); err != nil {
			return err
		}
	}
	o, err := serverOptions(f, log)
	if err != nil {
		return err
	}
	o.Store.Exclusive, o.Access.OnlyName = true, f.text("hostname")
	o.Machine.MassLossMin = 0 // all tasks end with this process, and are wanted again at the next start
	return serve(ctx, f, l, o)
}

// endTasks gives every task its grace period, unless a further signal comes.
func endTasks(cluster *minimesos.Cluster, log *zap.Logger) {
	hurry, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	hint := time.AfterFunc(devQuiet, func() { log.Info("tasks have their grace period; Ctrl-C again kills them now") })
	cluster.KillTasks(hurry)
	hint.Stop()
	_ = cluster.Close(true)
}

// dataDir is the given directory or one below the user's state directory, made when missing.
func dataDir(given string) (string, error) {
	dir := given
	if dir == "" {
		base := os.Getenv("XDG_STATE_HOME")
		if base == "" {
			home, err := os.UserHomeDir()
			if err != nil {
				return "", exitWith(exitFlag, "no state directory is known, set --data_dir: %w", err)
			}
			base = filepath.Join(home, ".local", "state")
		}
		dir = filepath.Join(base, "stadion", "dev")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", exitWith(exitFlag, "--data_dir: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", exitWith(exitFlag, "--data_dir: %w", err)
	}
	return dir, nil
}

// lockDir takes a directory for this process, until unlock or its death. Without it a second process would wait for the
// first one's files without a word.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, exitWith(exitFlag, "--data_dir: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, exitWith(exitFlag, "--data_dir %s is in use by another process; stop that one or choose another directory", dir)
	}
	return func() { _ = f.Close() }, nil
}

// startEtcd runs one etcd member on loopback ports that free names, with real fsync. Between the choice of a port and
// its use somebody else may take it, for a connection for example; then others are tried.
// It logs nothing but its last words.
func startEtcd(dir string, free func() (url.URL, error), last zapcore.CheckWriteHook) (*embed.Etcd, string, error) {
	for tries := 1; ; tries++ {
		e, endpoint, err := tryEtcd(dir, free, last)
		if tries == etcdTries || !errors.Is(err, syscall.EADDRINUSE) {
			return e, endpoint, err
		}
	}
}

func tryEtcd(dir string, free func() (url.URL, error), last zapcore.CheckWriteHook) (*embed.Etcd, string, error) {
	client, err := free()
	if err != nil {
		return nil, "", err
	}
	peer, err := free()
	if err != nil {
		return nil, "", err
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = "dev", dir
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.TickMs, cfg.ElectionMs, cfg.MaxTxnOps = devTick, devElection, devTxnOps
	cfg.EnableGRPCGateway = false // any web page could write through it
	cfg.LogLevel = "error"
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop().WithOptions(zap.WithFatalHook(last),
		zap.WithPanicHook(last)))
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
	case <-time.After(etcdStart):
		e.Close()
		return nil, "", fmt.Errorf("not ready after %s", etcdStart)
	}
}

// lastWords are told when the embedded etcd gives up, which ends the process that it is part of. Tasks run on.
type lastWords struct{ dir string }

func (l lastWords) OnWrite(entry *zapcore.CheckedEntry, fields []zap.Field) {
	text := entry.Message
	var cause error
	for _, f := range fields {
		if err, ok := f.Interface.(error); ok {
			text, cause = text+": "+err.Error(), err
		}
	}
	fmt.Fprintf(os.Stderr, "stadion: the embedded etcd in %s cannot go on: %s%s. Tasks run on, and the next start finds them\n", l.dir, text, remedy(l.dir, cause))
	os.Exit(exitStoreLost)
}

// remedy says what to do about an error of a disk.
func remedy(dir string, err error) string {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return "; make room on the disk of " + dir +
			", or choose a directory on another one with --data_dir, and start again"
	}
	return ""
}

func freeURL() (url.URL, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return url.URL{}, err
	}
	defer l.Close()
	return url.URL{Scheme: "http", Host: l.Addr().String()}, nil
}
