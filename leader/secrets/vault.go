package secrets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/vault/api"
	"go.uber.org/zap"

	"stadion/core/outbound"
)

const (
	defaultVaultKey = "value" // key of a source without @KEY
	maxErrorLength  = 200     // maximum number of characters that are quoted from an error response
	// maxResponseBytes limits a response. By default, Vault's integrated storage limits a secret with all its keys to 1 MiB.
	maxResponseBytes = 8 << 20
)

var errNotFromVault = errors.New("the response from VAULT_ADDR is incomplete or does not come from Vault")

// VaultConfig configures the Vault provider. The address, the namespace and TLS come from the standard VAULT_*
// environment variables. Exactly one of TokenFile and RoleIDFile must be set.
type VaultConfig struct {
	Path                     string // a KV secrets engine or a path in it, such as secret/stadion
	TokenFile                string
	RoleIDFile, SecretIDFile string // credentials for AppRole
	AuthPath                 string // mount path of the auth method; empty selects approle
	Log                      *zap.Logger
}

// Vault is a Provider for versions 1 and 2 of the KV secrets engine in Vault and OpenBao.
type Vault struct {
	cfg    VaultConfig
	client *api.Client // has no token; the request method sets the token on a copy
	now    func() time.Time
	mount  atomic.Pointer[kvMount] // nil until it has been detected

	mu    sync.Mutex // held during a login or renewal
	login vaultLogin
}

// kvMount describes the secrets engine that contains VaultConfig.Path.
type kvMount struct {
	prefix     string // API path of VaultConfig.Path
	isVersion2 bool
}

// NewVault returns a provider after checking its configuration. It does not contact Vault, so that a server can start
// during an outage.
func NewVault(cfg VaultConfig) (*Vault, error) {
	if os.Getenv(api.EnvVaultAddress) == "" && os.Getenv(api.EnvVaultAgentAddr) == "" {
		return nil, errors.New("set the environment variable VAULT_ADDR to the URL of Vault")
	}

	clientConfig := api.DefaultConfig()
	if clientConfig.Error != nil {
		return nil, fmt.Errorf("read the VAULT_* variables: %w", clientConfig.Error)
	}
	// Disable the client's retries, because the cache retries failed reads.
	clientConfig.MaxRetries = 0
	clientConfig.CloneHeaders = true
	// With a timeout of its own, the client cancels a write as soon as the headers of the response have arrived, and the
	// body is lost. The contexts of all requests have deadlines.
	clientConfig.Timeout = 0

	client, err := api.NewClient(clientConfig)
	if err != nil {
		return nil, fmt.Errorf("create the Vault client: %w", err)
	}
	// Until now, the library has needed its own type of transport.
	clientConfig.HttpClient.Transport = &outbound.Transport{Next: clientConfig.HttpClient.Transport, MaxBytes: maxResponseBytes}
	client.ClearToken() // credentials come only from files
	client.SetWrappingLookupFunc(func(string, string) string { return "" })

	cfg.Path = strings.Trim(path.Clean("/"+cfg.Path), "/")
	v := &Vault{cfg: cfg, client: client, now: time.Now}
	_, err = v.readCredentials()
	return v, err
}

// Read returns one key of a secret. A value that is not a string is returned as JSON.
func (v *Vault) Read(ctx context.Context, name, key string) (Value, error) {
	token, err := v.ensureToken(ctx)
	if err != nil {
		return Value{}, err
	}

	value, err := v.readWithToken(ctx, token, name, key)
	if statusOf(err) == http.StatusForbidden {
		// Vault responds with 403 both if access to the path is denied and if the token is invalid. Only denied access
		// withdraws the secret, so check the token and read again.
		var validToken string
		if validToken, err = v.replaceInvalidToken(ctx, token); err != nil {
			return Value{}, err
		}
		value, err = v.readWithToken(ctx, validToken, name, key)
	}

	if statusOf(err) == http.StatusForbidden {
		err = withdrawnf("Vault denies access to it; add the path to the policy of the server's token")
	}
	if isWithdrawn(err) {
		v.mount.Store(nil) // Detect the secrets engine again, because it may have been upgraded to version 2.
	}
	return value, err
}

func (v *Vault) readWithToken(ctx context.Context, token, name, key string) (Value, error) {
	mount, err := v.detectMount(ctx, token)
	if err != nil {
		return Value{}, err
	}

	secret, err := v.request(ctx, token, http.MethodGet, path.Join(mount.prefix, name), nil)
	if statusOf(err) == http.StatusNotFound {
		return Value{}, missingf("it does not exist in Vault")
	}
	if err != nil {
		return Value{}, err
	}

	var out Value
	fields := secret.Data
	if mount.isVersion2 {
		fields, _ = secret.Data["data"].(map[string]any)
		metadata, _ := secret.Data["metadata"].(map[string]any)
		version, _ := metadata["version"].(json.Number)
		out.Version, _ = version.Int64()
	}

	if len(secret.Data) == 0 { // Vault stores no such secret in version 1, and adds the metadata in version 2.
		return Value{}, errNotFromVault
	}

	if key == "" {
		key = defaultVaultKey
	}
	switch field := fields[key].(type) {
	case nil:
		return Value{}, missingf("it has no key %q in Vault; select a key with PATH@KEY", key)
	case string:
		out.Data = []byte(field)
	default:
		out.Data, err = json.Marshal(field)
	}
	return out, err
}

// detectMount returns the secrets engine that contains the configured path. The lookup needs no extra permission,
// because Vault allows it for every token that has access to any path in the engine.
func (v *Vault) detectMount(ctx context.Context, token string) (*kvMount, error) {
	if mount := v.mount.Load(); mount != nil {
		return mount, nil
	}

	info, err := v.request(ctx, token, http.MethodGet, "sys/internal/ui/mounts/"+v.cfg.Path, nil)
	if err != nil {
		return nil, fmt.Errorf("find the secrets engine of --vault_path: %w", err)
	}
	kind, hasType := info.Data["type"]
	if !hasType {
		return nil, errNotFromVault
	}
	if kind != "kv" && kind != "generic" {
		return nil, withdrawnf("--vault_path is not in a KV secrets engine")
	}

	mount := &kvMount{prefix: v.cfg.Path}
	if options, _ := info.Data["options"].(map[string]any); options["version"] == "2" {
		root, _ := info.Data["path"].(string)
		mount = &kvMount{prefix: path.Join(root, "data", strings.TrimPrefix(v.cfg.Path+"/", root)), isVersion2: true}
	}
	v.mount.Store(mount)
	return mount, nil
}

// statusError is an error response of Vault.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("Vault responded with %d: %.*s", e.status, maxErrorLength, e.message), ": ")
}

// statusOf returns the HTTP status of an error response of Vault, or 0 for any other error.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return 0
}

// request sends one request to Vault. Its errors quote only the error list of a response, because any other part of the
// body could contain the value of a secret.
func (v *Vault) request(ctx context.Context, token, method, apiPath string, body map[string]string) (*api.Secret, error) {
	client := v.client.WithNamespace(v.client.Namespace()) // a copy that shares the connections
	client.SetToken(token)

	var response *api.Response
	var err error
	if method == http.MethodGet {
		response, err = client.Logical().ReadRawWithContext(ctx, apiPath)
	} else {
		encoded, _ := json.Marshal(body) // cannot fail for strings
		response, err = client.Logical().WriteRawWithContext(ctx, apiPath, encoded)
	}
	if response != nil {
		defer func() { _ = response.Body.Close() }()
	}
	// A proxy may respond in JSON too. Vault sends a list of errors, except for a deleted version or a path of the wrong KV version.
	if e, ok := errors.AsType[*api.ResponseError](err); ok && e.Errors == nil && decodeSecret(response) == nil {
		e.RawError = true
	}
	if err != nil {
		return nil, describeRequestError(err)
	}
	if response.StatusCode != http.StatusOK { // the library does not treat 429 as an error on every path
		return nil, &statusError{status: response.StatusCode}
	}

	secret := decodeSecret(response)
	if secret == nil {
		return nil, errNotFromVault
	}
	return secret, nil
}

// decodeSecret returns nil unless a response has Vault's format. The library's parser would take any JSON object for a secret.
func decodeSecret(response *api.Response) *api.Secret {
	var secret api.Secret
	if response == nil || response.DecodeJSON(&secret) != nil {
		return nil
	}
	if secret.Data == nil && secret.Auth == nil && secret.Warnings == nil {
		return nil
	}
	return &secret
}

func describeRequestError(err error) error {
	if e, ok := errors.AsType[*api.ResponseError](err); ok {
		if e.RawError { // a proxy has responded, so a 403 or 404 says nothing about the secret
			return fmt.Errorf("the response from VAULT_ADDR has status %d and does not come from Vault", e.StatusCode)
		}
		oneLine := strings.Join(strings.Fields(strings.Join(e.Errors, "; ")), " ")
		return &statusError{status: e.StatusCode, message: oneLine}
	}

	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	return fmt.Errorf("cannot reach Vault: %w", err)
}
