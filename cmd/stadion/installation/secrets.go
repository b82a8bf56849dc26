package installation

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"stadion/core/atomicfile"
)

// MaxSecretBytes is the maximum size of a file in SecretsDir.
const MaxSecretBytes = 256 << 10

const (
	// maxSecrets and maxSecretNameBytes keep the list of all secrets below maxResponseBytes.
	maxSecrets         = 5000
	maxSecretNameBytes = 255

	secretsInterval    = 2 * time.Second
	secretPollInterval = 250 * time.Millisecond
)

// secretName matches relative paths without hidden elements, which also excludes ".." and temporary files.
var secretName = regexp.MustCompile(`^\w[\w.=-]*(/\w[\w.=-]*)*$`)

// CheckSecretName returns an error unless a name is a valid path within SecretsDir.
func CheckSecretName(name string) error {
	if len(name) > maxSecretNameBytes || !secretName.MatchString(name) {
		return fmt.Errorf("invalid secret name %q: expected a path such as shop/db, with up to %d letters, digits and characters -_.=",
			name, maxSecretNameBytes)
	}
	return nil
}

// secretsRequest requests the value of one secret, or the versions of all secrets if the name is empty.
type secretsRequest struct {
	Name string `json:"name"`
}

type secretsResponse struct {
	Versions map[string]int64 `json:"versions,omitempty"` // modification times in Unix milliseconds, by name
	Value    []byte           `json:"value,omitempty"`
}

// Peers returns clients that present this server's certificate to each of the hosts except ownHost.
func (l Layout) Peers(ownHost string, hosts []string) (peers []JoinClient, err error) {
	pin, err := l.Pin()
	if err != nil {
		return nil, err
	}
	certificate, err := l.Certificate()
	if err != nil {
		return nil, err
	}

	for _, host := range hosts {
		if host != ownHost {
			peer := NewJoinClient(host, pin)
			peer.certificates = []tls.Certificate{*certificate}
			peers = append(peers, peer)
		}
	}
	return peers, nil
}

// requireServer rejects a request unless its client has the certificate of a current server.
func (l Layout) requireServer(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		chains := r.TLS.VerifiedChains
		isClient := func(host string) bool { return len(chains) > 0 && chains[0][0].VerifyHostname(host) == nil }
		if !slices.ContainsFunc(l.ServerHosts(), isClient) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (l Layout) serveSecrets(_ context.Context, r secretsRequest) (response secretsResponse, err error) {
	if r.Name == "" {
		response.Versions, err = l.listSecrets()
		return response, err
	}

	root, err := os.OpenRoot(l.Path(SecretsDir))
	if err != nil {
		return response, err
	}
	defer root.Close()
	response.Value, err = root.ReadFile(r.Name)
	return response, err
}

func (c JoinClient) fetchSecrets(ctx context.Context, name string) (response secretsResponse, err error) {
	err = c.post(ctx, secretsPath, secretsRequest{name}, &response)
	return response, err
}

// listSecrets returns the version of each valid file in SecretsDir.
func (l Layout) listSecrets() (map[string]int64, error) {
	versions := map[string]int64{}
	err := fs.WalkDir(os.DirFS(l.Path(SecretsDir)), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || CheckSecretName(name) != nil {
			return err
		}

		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.Size() <= MaxSecretBytes {
			versions[name] = info.ModTime().UnixMilli()
		}
		return nil
	})
	return versions, err
}

// writeSecret stores a version of a secret, unless this machine already has that version or a later one.
func (l Layout) writeSecret(name string, value []byte, version int64) error {
	if err := CheckSecretName(name); err != nil {
		return err
	}

	lock, err := l.Lock(secretsLockFile, true)
	if err != nil {
		return err
	}
	defer lock.Close()

	dir := SecretsDir
	for element := range strings.SplitSeq(path.Dir(name), "/") {
		dir = path.Join(dir, element)
		if err := l.MakeDir(dir, Access{Mode: 0o750, Group: ServerUser}); err != nil {
			return err
		}
	}

	target := l.Path(SecretsDir + "/" + name)
	info, err := os.Stat(target)
	if err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory of secrets; choose another name", name)
	}
	if err == nil && info.ModTime().UnixMilli() >= version {
		return nil
	}

	return atomicfile.Replace(target, func(file *os.File) error {
		_, err := file.Write(value)
		return errors.Join(err, l.setAccess(file.Name(), ForServer), os.Chtimes(file.Name(), time.Time{}, time.UnixMilli(version)))
	})
}

// copySecrets fetches the secrets that are newer on a peer. It skips unreachable peers, which "stadion cluster" already reports.
func (l Layout) copySecrets(ctx context.Context, peers []JoinClient) error {
	local, firstErr := l.listSecrets()
	for _, peer := range peers {
		listCtx, cancel := context.WithTimeout(ctx, dialTimeout)
		remote, err := peer.fetchSecrets(listCtx, "")
		cancel()
		if err != nil {
			continue
		}

		for name, version := range remote.Versions {
			if version <= local[name] {
				continue
			}
			if err := l.copySecret(ctx, peer, name, version); err != nil && firstErr == nil {
				firstErr = err
			}
		}
	}
	return firstErr
}

// copySecret fetches one secret from a peer and stores it with the given version.
func (l Layout) copySecret(ctx context.Context, peer JoinClient, name string, version int64) error {
	secret, err := peer.fetchSecrets(ctx, name)
	if err != nil {
		return err
	}
	return l.writeSecret(name, secret.Value, version)
}

// SetSecret stores a secret and waits until all peers have copied it, or until ctx expires. If a peer is unreachable at the
// start, it returns an error and changes nothing.
func (l Layout) SetSecret(ctx context.Context, peers []JoinClient, name string, value []byte) error {
	local, err := l.listSecrets()
	switch {
	case err != nil:
		return fmt.Errorf("read %s: %w", SecretsDir, err)
	case len(value) == 0 || len(value) > MaxSecretBytes:
		return fmt.Errorf("the secret must have between 1 byte and %d KiB; write its value to stdin", MaxSecretBytes>>10)
	case local[name] == 0 && len(local) >= maxSecrets:
		return fmt.Errorf("the limit of %d secrets has been reached; delete unused secrets, or use Vault", maxSecrets)
	}

	version := max(time.Now().UnixMilli(), local[name]+1) // The new value must win even if this machine's clock is behind.
	for _, peer := range peers {
		remote, err := peer.fetchSecrets(ctx, "")
		if err != nil {
			return fmt.Errorf(`nothing was changed, because a server cannot receive the secret: %w; if the server is lost, `+
				`run "stadion setup remove" first`, err)
		}
		version = max(version, remote.Versions[name]+1)
	}

	if err := l.writeSecret(name, value, version); err != nil {
		return fmt.Errorf("save the secret: %w", err)
	}

	for len(peers) > 0 {
		remote, err := peers[0].fetchSecrets(ctx, "")
		if err == nil && remote.Versions[name] >= version {
			peers = peers[1:]
			continue
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the secret is saved here, but %s has not copied it yet; check %s on both machines",
				peers[0].Address, MachineUnit)
		case <-time.After(secretPollInterval):
		}
	}
	return nil
}
