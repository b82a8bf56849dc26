package server

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/installation"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/periodic"
	"stadion/core/textfile"
	"stadion/leader/election"
	"stadion/marathonapi/types"
)

// Each server publishes a report about itself in etcd, so that any server can check all others without credentials for
// them. The reports are not part of the state, and are not in backups.

const (
	reportCheckInterval = time.Second
	// reportLifetime is how long the report of a crashed server remains. A running server writes its report again after
	// reportRefreshInterval, or when it has changed.
	reportLifetime        = time.Hour
	reportRefreshInterval = 10 * time.Minute
	reportWriteTimeout    = 5 * time.Second
	reportDeleteTimeout   = 500 * time.Millisecond // short, because it delays the shutdown
	// credentialsRounds is the number of PBKDF2 rounds that protect the password of --http_credentials in a report.
	credentialsRounds = 20_000
)

// serverReport holds the facts that only a server itself knows.
type serverReport struct {
	Version      string            `json:"version"`
	Scheme       string            `json:"scheme,omitempty"` // of the address in the server's identity
	Settings     map[string]string `json:"settings"`         // digest of each flag that must be equal on all servers
	Users        string            `json:"users"`            // digest of the users and their passwords
	Permissions  string            `json:"permissions"`      // digest of the permissions file
	Secrets      secretsReport     `json:"secrets,omitzero"`
	LastBackup   core.Timestamp    `json:"lastBackup,omitzero"`
	Reach        *reachability     `json:"reach,omitempty"`
	Certificates []types.Expiry    `json:"certificates"`
	// Key is a random secret of the process. It lets a reader of etcd request the cluster's status; see serveLocalChecks.
	Key      string                    `json:"key"`
	Problems map[core.AlertName]string `json:"problems,omitempty"`
}

// publishReports keeps this server's report in etcd current until ctx is canceled. If stopRequested is closed by then,
// the server was stopped on purpose, and its report is deleted.
func (h *healthCheck) publishReports(ctx context.Context, stopRequested <-chan struct{}) {
	var published string
	var publishedAt, verifiedAt time.Time
	lease := clientv3.NoLease
	for ctx.Err() == nil {
		if published != "" && time.Since(verifiedAt) > reachInterval {
			verifiedAt = time.Now()
			if h.detectReplacedReport(ctx) {
				published = ""
			}
		}

		encoded, _ := json.Marshal(h.ownReport(time.Now())) // cannot fail for strings and numbers
		if string(encoded) != published || time.Since(publishedAt) > reportRefreshInterval {
			var err error
			lease, err = h.writeReport(ctx, lease, string(encoded))
			if err == nil {
				published = string(encoded)
				publishedAt = time.Now()
			}
		}

		periodic.Sleep(ctx, reportCheckInterval)
	}

	select {
	case <-stopRequested:
		deleteCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportDeleteTimeout)
		defer cancel()
		_, _ = h.client.Revoke(deleteCtx, lease) // If this fails, the lease expires by itself.
	default:
	}
}

// detectReplacedReport reports whether the report that this process has published is no longer in etcd. If another process
// has overwritten the report, it records a clone.
func (h *healthCheck) detectReplacedReport(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	stored, err := h.client.Get(ctx, election.ReportsDir(h.opts.Store.Prefix)+h.identity)
	if err != nil {
		return false
	}
	if len(stored.Kvs) == 0 {
		return true
	}
	if strings.Contains(string(stored.Kvs[0].Value), h.key) {
		return false
	}

	h.clonedAt.Store(time.Now().Unix())
	return true
}

// writeReport extends the lease or grants a new one, writes the report with it, and returns the lease.
func (h *healthCheck) writeReport(ctx context.Context, lease clientv3.LeaseID, report string) (clientv3.LeaseID, error) {
	ctx, cancel := context.WithTimeout(ctx, reportWriteTimeout)
	defer cancel()

	if lease != clientv3.NoLease {
		_, err := h.client.KeepAliveOnce(ctx, lease)
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			lease = clientv3.NoLease
		} else if err != nil {
			return lease, err // The stored report still has this lease, which a shutdown must revoke.
		}
	}
	if lease == clientv3.NoLease {
		granted, err := h.client.Grant(ctx, int64(reportLifetime/time.Second))
		if err != nil {
			return lease, err
		}
		lease = granted.ID
	}

	_, err := h.client.Put(ctx, election.ReportsDir(h.opts.Store.Prefix)+h.identity, report, clientv3.WithLease(lease))
	return lease, err
}

// ownReport returns the current report of this server. Its problems contain dates instead of ages, so that the report
// rarely changes.
func (h *healthCheck) ownReport(now time.Time) serverReport {
	report := serverReport{
		Version:     h.opts.API.BuildRef,
		Scheme:      h.listeners.scheme,
		Settings:    h.settings,
		Key:         h.key,
		Reach:       h.reach.Load(),
		Users:       digestOf(h.credentials() + significantLines(h.opts.Access.CredentialsFile)),
		Permissions: digestOf(significantLines(h.opts.Access.PermissionsFile)),

		Certificates: listCertificates(h.opts.Certificates),
	}

	newest, problem := h.backups.status(now)
	if !newest.IsZero() {
		report.LastBackup = core.NewTimestamp(newest)
	}

	report.Problems = map[core.AlertName]string{}
	add := func(alert core.AlertName, problem string) {
		if problem != "" {
			report.Problems[alert] = strings.TrimSpace(report.Problems[alert] + " " + problem)
		}
	}
	add(types.AlertBackupFailing, problem)
	add(types.AlertDiskSpaceLow, installation.DiskProblem(installation.EtcdDir, h.opts.Backups.Dir))
	add(types.AlertCertificateExpiring, strings.Join(checkCertificateFiles(h.opts.Certificates, now), " "))

	report.Secrets, problem = h.opts.Secrets.report()
	add(types.AlertMachineProblem, problem)

	if problems, err := os.ReadFile(h.opts.SidecarProblemsFile); err == nil {
		add(types.AlertMachineProblem, string(problems))
	}
	if h.hasSlowDisk.Load() {
		add(types.AlertMachineProblem, fmt.Sprintf("The disk of its etcd member takes more than %v s per write, which delays changes. "+
			"Stop other programs that use the disk, or replace it.", maxSyncSeconds))
	}
	if h.listeners.isOpen {
		add(types.AlertMachineProblem, "The API accepts requests from other machines without a password, so any task or pod can "+
			"run commands on the cluster. Set --http_credentials_file, or set --http_address 127.0.0.1.")
	}
	if err := h.access.checkAdministrator(); err != nil {
		add(types.AlertMachineProblem, format.Sentence(err.Error()+" to --http_permissions_file, for a user who can log in"))
	}
	if h.invalidFiles.Load() > 0 {
		add(types.AlertServersDiffer, "A changed configuration file is invalid, so its previous contents are still in use. "+
			"Correct the file that the server's log names.")
	}
	if now.Sub(time.Unix(h.clonedAt.Load(), 0)) < cloneMemory {
		add(types.AlertMachineCloned, "Another server uses the same --hostname and port, as a cloned machine does. Stop the copy.")
	}
	return report
}

// machineFlags lists the flags whose values may differ between the servers of a cluster.
var machineFlags = []string{"hostname", "http_address", "https_address", "http_port", "https_port", "metronome_port",
	"chronos_port", "etcd_endpoints", "webui_url", "logging_level"}

// digestSettings returns a digest of each flag that must be equal on all servers. Values are not published, because a
// URL may contain a password. For a path, only its presence is compared.
func digestSettings(flags map[string]any) map[string]string {
	digests := make(map[string]string)
	for name, value := range flags {
		if slices.Contains(machineFlags, name) || strings.HasPrefix(name, "takeover_") || strings.HasPrefix(name, "backup_") {
			continue
		}

		isPath := strings.HasSuffix(name, "_file") || strings.HasSuffix(name, "_dir") ||
			slices.Contains([]string{"kubeconfig", "ssl_keystore_path"}, name)
		if isPath {
			value = value != nil
		}
		digests[name] = digestOf(fmt.Sprint(value))
	}
	return digests
}

// digestCredentials returns a digest of the value of --http_credentials that is slow to reverse.
func digestCredentials(credentials string) string {
	if credentials == "" {
		return ""
	}
	// The parameters are constant and valid, so the derivation cannot fail.
	key, _ := pbkdf2.Key(sha256.New, credentials, []byte("stadion server report"), credentialsRounds, sha256.Size)
	return string(key)
}

func digestOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}

// significantLines returns the sorted lines of a file, without comments and extra spaces. It returns "" if the file
// cannot be read.
func significantLines(file string) string {
	var lines []string
	err := textfile.EachLine(file, func(line string) error {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
		return nil
	})
	if err != nil {
		return ""
	}

	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
