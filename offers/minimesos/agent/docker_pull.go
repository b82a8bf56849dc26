package agent

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// dockerHub is the default registry, as it is named in Docker configuration files.
const dockerHub = "https://index.docker.io/v1/"

// pullImage pulls the task's image if it is missing locally or if the task forces a pull. Docker's errors are returned
// unchanged.
func (t *task) pullImage(ctx context.Context) error {
	docker := t.agent.docker
	name := t.image()
	if !t.forcesPull() {
		if _, err := docker.ImageInspect(ctx, name); err == nil || !errdefs.IsNotFound(err) {
			return err
		}
	}

	ref, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return err
	}
	auth, err := t.registryAuth(reference.Domain(ref))
	if err != nil {
		return err
	}

	progress, err := docker.ImagePull(ctx, reference.TagNameOnly(ref).String(),
		client.ImagePullOptions{RegistryAuth: auth, Platforms: t.platforms()})
	if err != nil {
		return err
	}
	defer func() { _ = progress.Close() }()

	return progress.Wait(ctx)
}

// platforms returns the platform that the task's "platform" Docker parameter selects. If the parameter is repeated, the
// last value applies. Without the parameter, platforms returns nil, which selects the daemon's platform.
func (t *task) platforms() []ocispec.Platform {
	for _, p := range slices.Backward(t.info.Container.GetDocker().GetParameters()) {
		if p.Key == "platform" {
			return []ocispec.Platform{parsePlatform(p.Value)}
		}
	}
	return nil
}

func (t *task) forcesPull() bool {
	if c := t.info.Container; wantsDocker(c) {
		return c.Docker.ForcePullImage != nil && *c.Docker.ForcePullImage
	}
	return !t.info.Container.GetMesos().GetImage().GetCached()
}

// registryAuth returns the credentials for a registry, encoded for the Docker API, or "" if there are none. It uses the
// first of these sources that exists: the task's image definition, a Docker configuration that was fetched into the
// sandbox, and the Docker configuration of the agent's user.
func (t *task) registryAuth(domain string) (string, error) {
	img := t.info.Container.GetMesos().GetImage().GetDocker()
	if c := img.GetCredential(); c != nil {
		return authconfig.Encode(registry.AuthConfig{
			Username:      c.Principal,
			Password:      c.GetSecret(),
			ServerAddress: domain,
		})
	}
	if secret := img.GetConfig(); secret != nil {
		config, err := resolveSecret(t.agent.cfg.SecretsDir, secret)
		if err != nil {
			return "", fmt.Errorf("resolving the image's pull config: %w", err)
		}
		return authFrom(config, domain)
	}

	home, _ := os.UserHomeDir()
	for _, path := range []string{filepath.Join(t.sandbox, ".docker", "config.json"),
		filepath.Join(t.sandbox, ".dockercfg"), filepath.Join(home, ".docker", "config.json")} {
		if data, err := os.ReadFile(path); err == nil {
			auth, err := authFrom(data, domain)
			if err != nil {
				return "", fmt.Errorf("%s: %w", path, err)
			}
			return auth, nil
		}
	}
	return "", nil
}

// resolveSecret returns the value of a secret. If the secret is a reference, its name is the path of a file in dir. The
// path must not lead out of that directory.
func resolveSecret(dir string, secret *mesos.Secret) ([]byte, error) {
	if secret.Value != nil {
		return secret.Value.Data, nil
	}
	name := secret.GetReference().GetName()
	if dir == "" {
		return nil, fmt.Errorf("cannot resolve secret %q; set --secrets_dir to a directory with that file", name)
	}

	file, err := os.OpenInRoot(dir, strings.TrimPrefix(name, "/"))
	if err != nil {
		return nil, fmt.Errorf("secret %q in %s: %w", name, dir, err)
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(file)
}

// authFrom returns the credentials for a registry from a Docker configuration. It supports config.json and the older
// .dockercfg format, which has its entries at the top level.
func authFrom(config []byte, domain string) (string, error) {
	var c struct {
		Auths map[string]registry.AuthConfig `json:"auths"`
	}
	if err := json.Unmarshal(config, &c); err != nil {
		return "", fmt.Errorf("parsing the Docker configuration: %w", err)
	}

	// A file without that key has either the older format, or only settings such as "credsStore" and hence no credentials.
	if c.Auths == nil && json.Unmarshal(config, &c.Auths) != nil {
		return "", nil
	}

	for server, auth := range c.Auths {
		host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(server, "https://"), "http://"), "/")
		isDockerHub := server == dockerHub && domain == "docker.io"
		if host != domain && !isDockerHub {
			continue
		}

		if plain, err := base64.StdEncoding.DecodeString(auth.Auth); err == nil && auth.Username == "" {
			auth.Username, auth.Password, _ = strings.Cut(string(plain), ":")
		}
		auth.Auth = ""
		auth.ServerAddress = server
		return authconfig.Encode(auth)
	}
	return "", nil
}
