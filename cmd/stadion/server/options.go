package server

import (
	"regexp"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover"
	"stadion/core/machine"
	"stadion/leader"
	"stadion/marathonapi"
	"stadion/marathonapi/chronos"
	"stadion/marathonapi/metrics"
)

// Options are the settings of a server. Machine, API and Proxy go to its parts as they are, but for what the
// server knows itself: its address, its log, its TLS.
type Options struct {
	Hostname string // how others reach this host
	Log      *zap.Logger
	LogLevel zap.AtomicLevel // of Log; POST /logging changes it

	Store         Store
	Budget        Budget
	Access        Access
	Metrics       Metrics
	Takeover      takeover.Options
	Machine       machine.Config
	Engines       []Engine // that run tasks
	API           marathonapi.Config
	Notifications chronos.Notifications
	Proxy         marathonapi.ProxyConfig // to the leader, while this server is a standby

	MaxProbes      int           // health and readiness checks at once
	PrepareTimeout time.Duration // longest time from the election to readiness
	StopTimeout    time.Duration // longest orderly end
}

// Store is where the state lies and how it is kept.
type Store struct {
	Etcd           leader.Etcd
	Prefix         string        // of all keys
	MaxTxnOps      int           // operations per transaction
	LeaseTTL       time.Duration // until a dead leader is replaced
	EarlyTakeover  bool          // replace a leader whose process is gone before its lease ends
	Exclusive      bool          // nobody else uses this etcd
	Compaction     bool          // compact the whole etcd every now and then
	BackupLocation string        // file:// URI of the backup before stored data is migrated; empty: none is made
}

// Access says who may use the server. Files are read again when they change.
type Access struct {
	Credentials     string // user:password; empty: none
	CredentialsFile string // lines user:hash; empty: none
	PermissionsFile string // lines user right[,right] [/id]; empty: whoever may enter may do everything
	Realm           string
	OnlyName        string         // see auth.Guard
	OpenPing        bool           // /ping needs no password
	AuditFile       string         // where changes are written down; empty: in the log
	AuditMask       *regexp.Regexp // keys of environments and labels whose values stay out of it
}

// Metrics says where metrics go beside the API.
type Metrics struct {
	Prefix        string                    // of their names
	ResetInterval time.Duration             // distributions begin anew after this; 0: never
	Targets       map[string]metrics.Target // by the name of the receiver, for the log
}
