package harness

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/marathonapi/client"
)

// secretTimeout limits each wait for a task. It allows for the start of a Kubernetes node.
const secretTimeout = 3 * time.Minute

// SecretStore provides random secrets to a server, both as files and through a fake Vault with KV version 2.
type SecretStore struct {
	t         *testing.T
	dir       string
	tokenFile string
	keyFile   string

	mu       sync.Mutex
	token    string
	current  map[string]string // values by path
	all      []string          // every value and credential so far
	isSealed bool
}

// NewSecretStore starts the fake Vault and sets VAULT_ADDR, so the test cannot be parallel.
func NewSecretStore(t *testing.T) *SecretStore {
	s := &SecretStore{t: t, dir: t.TempDir(), tokenFile: filepath.Join(t.TempDir(), "token"), token: rand.Text(),
		current: make(map[string]string)}
	key := rand.Text() + rand.Text()
	s.keyFile = filepath.Join(t.TempDir(), "key")
	NoError(t, os.WriteFile(s.keyFile, []byte(key), 0o600))

	s.all = []string{s.token, key}
	NoError(t, os.WriteFile(s.tokenFile, []byte(s.token), 0o600))
	vault := httptest.NewServer(http.HandlerFunc(s.serveVault))
	t.Cleanup(vault.Close)
	t.Setenv("VAULT_ADDR", vault.URL)
	return s
}

// Flags returns the server's flags for all providers.
func (s *SecretStore) Flags() []string {
	return []string{"--enable_features", "secrets", "--secrets_provider", "vault", "--secrets_dir", s.dir,
		"--vault_path", "secret", "--vault_token_file", s.tokenFile, "--secrets_key_file", s.keyFile}
}

// AddKey appends a new key to the key file, which starts a rotation.
func (s *SecretStore) AddKey() {
	keys, err := os.ReadFile(s.keyFile)
	NoError(s.t, err)
	NoError(s.t, os.WriteFile(s.keyFile+".new", fmt.Append(keys, "\n---\n", rand.Text(), rand.Text()), 0o600))
	NoError(s.t, os.Rename(s.keyFile+".new", s.keyFile))
}

// Put stores a new random value in both providers and returns its SHA-256 hash, which a task can safely print.
func (s *SecretStore) Put(path string) (hash string) {
	value, file := rand.Text(), filepath.Join(s.dir, path)
	NoError(s.t, os.MkdirAll(filepath.Dir(file), 0o700))
	NoError(s.t, os.WriteFile(file+".new", []byte(value), 0o600))
	NoError(s.t, os.Rename(file+".new", file))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current[path], s.all = value, append(s.all, value)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(value)))
}

// Set stores a new random value through the API and returns its SHA-256 hash.
func (s *SecretStore) Set(api *API, path string) (hash string) {
	value := rand.Text()
	api.Must("PUT", "/v2/secrets/"+path, value)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, value)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(value)))
}

// Value returns the current value of a secret.
func (s *SecretStore) Value(path string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current[path]
}

// SetSealed seals or unseals the fake Vault.
func (s *SecretStore) SetSealed(isSealed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSealed = isSealed
}

func (s *SecretStore) serveVault(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status, body := http.StatusOK, ""
	switch value, exists := s.current[strings.TrimPrefix(r.URL.Path, "/v1/secret/data/")]; {
	case s.isSealed:
		status, body = http.StatusServiceUnavailable, `{"errors":["Vault is sealed"]}`
	case r.Header.Get("X-Vault-Token") != s.token:
		status, body = http.StatusForbidden, `{"errors":["permission denied"]}`
	case r.URL.Path == "/v1/auth/token/lookup-self":
		body = `{"data":{"ttl":0}}`
	case r.URL.Path == "/v1/sys/internal/ui/mounts/secret":
		body = `{"data":{"type":"kv","path":"secret/","options":{"version":"2"}}}`
	case exists:
		body = fmt.Sprintf(`{"data":{"data":{"value":%q},"metadata":{"version":%d}}}`, value, len(s.all))
	default:
		status, body = http.StatusNotFound, `{"errors":[]}`
	}
	w.WriteHeader(status)
	_, _ = w.Write([]byte(body))
}

// SecretScript prints the hashes of the variable SECRET and of the file "secret" in the sandbox, and keeps running.
const SecretScript = `printf %s "$SECRET" | sha256sum; sha256sum <secret; exec sleep 1000`

// SecretApp returns an app that runs SecretScript, with the given sources for its variable and its file.
func SecretApp(id, variable, file string) map[string]any {
	type object = map[string]any
	return object{"id": id, "cmd": SecretScript, "cpus": 0.01, "mem": 32, "env": object{"SECRET": object{"secret": "variable"}},
		"secrets":   object{"variable": object{"source": variable}, "file": object{"source": file}},
		"container": object{"type": "MESOS", "volumes": []object{{"containerPath": "secret", "secret": "file"}}}}
}

// AwaitHashes waits until the log of a task that runs SecretScript shows the given hashes.
func (a *API) AwaitHashes(t *testing.T, task client.TaskRef, variable, file string) {
	t.Helper()
	Await(t, secretTimeout, "the task has its secrets", func() (bool, string) {
		log, err := a.Try(http.MethodGet, "/v2/tasks/"+task.ID+"/logs", nil)
		return strings.Contains(string(log.Body), variable+"  -\n"+file+"  -\n"), fmt.Sprint(string(log.Body), err)
	})
}
