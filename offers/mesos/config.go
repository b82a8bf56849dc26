package mesos

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core"
	"stadion/offers/fence"
)

// Limits and timeouts of the driver.
const (
	// maxFrameBytes is the maximum size of a RecordIO frame, in bytes. The largest frames are OFFERS events, which stay
	// below this limit even with 10,000 agents.
	maxFrameBytes = 64 << 20
	// maxReusedBuffer is the size of the largest buffer that is kept for reuse, in bytes.
	maxReusedBuffer = 1 << 20
	// maxRedirects is the maximum number of redirects for one SUBSCRIBE.
	maxRedirects = 5
	// maxErrorBody is the maximum number of bytes read from an error response.
	maxErrorBody = 4096
	// maxQueuedCalls is the maximum number of calls in a stream's ordered queue, which holds all calls except
	// acknowledgments.
	maxQueuedCalls = 1 << 17
	// maxQueuedAcks is the maximum number of queued acknowledgments. While more than ackHighWater are queued, the
	// driver stops reading the stream.
	maxQueuedAcks = 1 << 17
	ackHighWater  = 1 << 14
	// ackConnections is the number of connections that carry acknowledgments. ackWindow is the maximum number of
	// acknowledgments in one window. A window is a group of calls that are all written to a connection before their
	// responses are read.
	ackConnections = 2
	ackWindow      = 64
	// callWindow is the maximum number of calls in one window from the ordered queue. All of these windows are sent on
	// a single connection.
	callWindow = 32
	// windowBytes is the size in bytes at which a window is full and no more calls are added. It limits how many large
	// launches are encoded at once.
	windowBytes = 512 << 10
	// maxBlockingWriteBytes is the size in bytes of the largest window that is written without reading responses at the same
	// time. The limit is smaller than the socket buffers, so such a write cannot deadlock.
	maxBlockingWriteBytes = 32 << 10
	// idleOperatorConnections is the maximum number of idle connections to one agent. The connections are reused while
	// users follow logs.
	idleOperatorConnections = 64
	// maxInterned is the maximum number of entries in each of the interner's caches.
	maxInterned = 1 << 17
	// maxMessageLength is the maximum length of a status message in characters, as in Marathon.
	maxMessageLength = 10_000

	defaultHeartbeat         = 15 * time.Second
	defaultHeartbeatFailures = 5
	defaultMinBackoff        = time.Second
	defaultMaxBackoff        = 30 * time.Second
	defaultCallTimeout       = 30 * time.Second
	defaultStopTimeout       = 5 * time.Second
	dialTimeout              = 10 * time.Second
	idleCheckThreshold       = 5 * time.Second // a connection that has been idle for longer is tested before use
	zkSessionTimeout         = 10 * time.Second
	unusedOfferRefuseSeconds = 5.0
	schedulerPath            = "/api/v1/scheduler"
	defaultPort              = "5050"
)

// FrameworkInfo describes the framework to the master.
type FrameworkInfo struct {
	Name            string
	User            string
	Hostname        string
	WebUIURL        string
	Principal       string
	FailoverTimeout float64 // seconds
	Checkpoint      bool
	Capabilities    []string // for example PARTITION_AWARE, REGION_AWARE or MULTI_ROLE
	Labels          map[string]string
}

// Config holds the address of the master, the framework's identity and the driver's timeouts.
type Config struct {
	// Master is the address of the master. It has one of these forms:
	//
	//   - a comma-separated list of host:port or http(s)://host:port
	//   - a ZooKeeper URL, zk://[user:pass@]h1:p1,h2:p2/path
	//   - file://path, which names a file that contains one of the other forms
	Master    string
	Framework FrameworkInfo
	Secret    string // HTTP basic password of Framework.Principal; empty disables authentication
	Log       *zap.Logger

	// TLS is used for masters and agents. If it is set, an address without a scheme and a zk:// address use HTTPS.
	TLS *tls.Config
	// AllowsDowngrade permits plain HTTP to a master or an agent that does not support TLS.
	AllowsDowngrade bool

	// Gate decides whether the driver may subscribe. If it is nil, the driver replaces any other scheduler.
	Gate *fence.Gate

	// IsSandboxHidden reports whether the files of a task must appear empty for now. It may be nil.
	IsSandboxHidden func(core.TaskID) bool

	// Recover makes the driver register as a new framework if the master has removed the framework with the stored ID.
	Recover bool

	HeartbeatFailures int           // missed heartbeats before the stream counts as lost; default 5
	BackoffMin        time.Duration // initial delay before subscribing again; default 1 s
	BackoffMax        time.Duration // maximum delay before subscribing again; default 30 s
	CallTimeout       time.Duration // timeout for the response to one call; default 30 s
	StopTimeout       time.Duration // timeout for sending queued calls in Stop; default 5 s

	// OpenZooKeeper opens a ZooKeeper session. If it is nil, the real client is used.
	OpenZooKeeper func(servers []string, user, password string) (ZooKeeper, error)
}

// String returns a summary of the configuration without its secrets.
func (c Config) String() string {
	return fmt.Sprintf("master %s, framework %s, principal %s", redactUserInfo(c.Master), c.Framework.Name,
		c.Framework.Principal)
}

// GoString is the same as String, so that %#v does not reveal the secret either.
func (c Config) GoString() string { return c.String() }

// redactUserInfo removes user:password@ from a master address.
func redactUserInfo(s string) string {
	scheme, rest, ok := strings.Cut(s, "://")
	if !ok {
		return s
	}
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		return scheme + "://…@" + rest[i+1:]
	}
	return s
}

// Validate returns an error if the configuration is invalid. The error names the setting and never contains a secret.
func (c Config) Validate() error {
	if c.Framework.Name == "" {
		return errors.New("mesos: the framework name is required")
	}
	if c.Secret != "" && c.Framework.Principal == "" {
		return errors.New("mesos: a secret requires a principal")
	}
	for _, name := range c.Framework.Capabilities {
		if _, ok := mesos.FrameworkInfo_Capability_Type_value[name]; !ok {
			return fmt.Errorf("mesos: unknown framework capability %q", name)
		}
	}

	if strings.HasPrefix(c.Master, "file://") {
		return nil // the file may not exist yet; it is read on each connection attempt
	}
	_, err := parseMaster(c.Master, c.TLS != nil)
	return err
}

func (c *Config) setDefaults() {
	if c.Log == nil {
		c.Log = zap.NewNop()
	}
	if c.HeartbeatFailures <= 0 {
		c.HeartbeatFailures = defaultHeartbeatFailures
	}

	setDefaultDuration(&c.BackoffMin, defaultMinBackoff)
	setDefaultDuration(&c.BackoffMax, defaultMaxBackoff)
	setDefaultDuration(&c.CallTimeout, defaultCallTimeout)
	setDefaultDuration(&c.StopTimeout, defaultStopTimeout)

	if c.OpenZooKeeper == nil {
		c.OpenZooKeeper = openZooKeeper
	}
}

func setDefaultDuration(d *time.Duration, v time.Duration) {
	if *d <= 0 {
		*d = v
	}
}
