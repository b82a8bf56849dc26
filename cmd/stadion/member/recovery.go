package member

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/setup"
	"stadion/leader/store"
	"stadion/offers/fence"
)

// recoveryRequest is the body of the request that Recover sends to the member.
type recoveryRequest struct {
	Manifest    store.Manifest `json:"manifest"`
	EngineCheck *fence.Check   `json:"engineCheck"`
	Backup      []byte         `json:"backup"`
}

// recovery is a request that waits for the etcd member to stop.
type recovery struct {
	archive *store.Archive
	result  chan error // has room for the result
}

// recoverySocket returns the abstract socket of the member on a host. Only the containers of its pod can reach it.
func recoverySocket(host string) string {
	return fmt.Sprintf("@stadion-member-%x", sha256.Sum256([]byte(host)))
}

// SelectData prints the preview of a recovery in the pod with the given host name, and returns the data to continue from. The backup
// may be "". The error matches installation.ErrHasQuorum if etcd works.
func SelectData(ctx context.Context, l installation.Layout, host, backup string, out io.Writer) (*store.Archive, error) {
	if err := checkQuorumLost(ctx, l, host); err != nil {
		return nil, err
	}
	return setup.Maintenance{Layout: l, Out: out}.SelectState(ctx, installation.Machine{Host: host, IsServer: true}, backup)
}

// checkQuorumLost returns an error if etcd has a quorum, or if the recovery belongs in another pod.
func checkQuorumLost(ctx context.Context, l installation.Layout, host string) error {
	_, err := l.CheckQuorumLost(ctx, host)
	if errors.Is(err, installation.ErrNotMember) {
		return errors.New("the other pods have a working cluster, which this pod is about to join")
	}
	if err != nil {
		return err
	}

	// A learner's data may be incomplete.
	_, clusterID, err := l.Endpoints()
	if err != nil {
		return err
	}
	if isVoter := clusterID != ""; isVoter && l.HasEtcdData() {
		return nil
	}

	peers, err := l.Peers()
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(peers, func(peer string) bool { return peer == host })
	if running := runningMembers(ctx, others); len(running) > 0 {
		pod, _, _ := strings.Cut(running[0], ".")
		return fmt.Errorf("the volume of this pod is empty or incomplete, but %s has data; run the command there", pod)
	}
	return nil
}

// Recover makes the member on a host the only member of a new etcd cluster with the given data. It must run in that member's pod.
func Recover(ctx context.Context, host string, archive *store.Archive) error {
	var backup bytes.Buffer
	if _, _, _, err := archive.Open().Backup(ctx, &backup); err != nil {
		return err
	}
	body, err := json.Marshal(recoveryRequest{Manifest: archive.Manifest, EngineCheck: archive.EngineCheck, Backup: backup.Bytes()})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://member/recover", bytes.NewReader(body))
	if err != nil {
		return err
	}

	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", recoverySocket(host))
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return fmt.Errorf("pass the data to the container member: %w; see its log", err)
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(response.Body) // The status already shows the failure.
		return fmt.Errorf("rebuild etcd: %s", bytes.TrimSpace(reason))
	}
	return nil
}

// handleRecovery responds to the request of Recover once the new cluster has been built.
func (m *member) handleRecovery(w http.ResponseWriter, r *http.Request) {
	if err := m.acceptRecovery(r.Context(), r.Body); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (m *member) acceptRecovery(ctx context.Context, body io.Reader) error {
	var request recoveryRequest
	if err := json.NewDecoder(body).Decode(&request); err != nil {
		return fmt.Errorf("decode the request: %w", err)
	}
	archive, err := store.ReadBackup(bytes.NewReader(request.Backup))
	if err != nil {
		return err
	}
	archive.Manifest = request.Manifest
	archive.EngineCheck = request.EngineCheck
	archive.WithTokens = true

	// The check of the engines and the prompt take long enough for a pod to return.
	if err := checkQuorumLost(ctx, m.Layout, m.Host); err != nil {
		return err
	}

	r := recovery{archive: archive, result: make(chan error, 1)}
	select {
	case m.recoveries <- r:
		return <-r.result
	case <-ctx.Done():
		return ctx.Err()
	}
}

// rebuild replaces the data of the stopped member with a new cluster that holds the archive.
func (m *member) rebuild(ctx context.Context, archive *store.Archive) error {
	if err := errors.Join(m.recordMembership(), m.removeOldData()); err != nil {
		return err
	}

	previous, err := m.Layout.RebuildEtcd(ctx, m.machine(), func(c *installation.Cluster) error {
		if archive.Len() == 0 { // No server has led the cluster.
			return nil
		}
		return setup.RestoreState(ctx, c, archive)
	})
	if err != nil {
		return err
	}

	m.Log.Info("recovered the etcd cluster", zap.String("previousData", previous))
	return nil
}
