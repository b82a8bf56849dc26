package contexts

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"stadion/core"
	"stadion/core/atomicfile"
	"stadion/core/textfile"
	"stadion/core/yamlfile"
)

// Config is the configuration file, which stores the contexts.
type Config struct {
	Current  string              `yaml:"current,omitempty"`
	Contexts map[string]Endpoint `yaml:"contexts,omitempty"`
	file     string              // empty if the user has no home directory
}

func configFile() string {
	file := os.Getenv("STADION_CONFIG")
	if dir, err := os.UserConfigDir(); file == "" && err == nil {
		return filepath.Join(dir, "stadion", "config.yaml")
	}
	return file
}

// ReadConfig reads the file that STADION_CONFIG names, or else stadion/config.yaml in the user's configuration directory. A
// missing file has no contexts. It returns a *UsageError if the file is unreadable or invalid.
func ReadConfig() (*Config, error) {
	cfg := &Config{file: configFile()}
	if err := cfg.load(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, usageErrorf("Cannot read the contexts in %s: %w", cfg.file, err).
			withHint("Fix the file, or delete it and log in again: stadion login URL")
	}

	if cfg.Contexts == nil {
		cfg.Contexts = map[string]Endpoint{}
	}
	return cfg, nil
}

func (cfg *Config) load() error {
	data, err := textfile.ReadBytes(cfg.file)
	if err != nil {
		return err
	}
	text, err := yamlfile.Single(data)
	if err != nil {
		return err
	}
	return yaml.Unmarshal(text, cfg)
}

// Write replaces the configuration file atomically. Only the owner can read the new file.
func (cfg *Config) Write() error {
	if cfg.file == "" {
		return usageErrorf("Cannot save contexts. Set HOME, or set STADION_CONFIG to a file path.")
	}

	data, err := yaml.Marshal(cfg)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(cfg.file), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(cfg.file, data)
}

// Names returns the sorted names of the contexts.
func (cfg *Config) Names() []string { return slices.Sorted(maps.Keys(cfg.Contexts)) }

// Lookup returns the endpoint of a context, or a *UsageError if the context does not exist.
func (cfg *Config) Lookup(name string) (Endpoint, error) {
	e, ok := cfg.Contexts[name]
	if !ok {
		return e, usageErrorf("There is no context %s.", name).withHint("List all contexts: stadion context list")
	}
	return e, nil
}

// NameForServer returns the name of a context for server, preferring the current context. It returns "" if there is none.
func (cfg *Config) NameForServer(server string) string {
	for _, name := range append([]string{cfg.Current}, cfg.Names()...) {
		if cfg.Contexts[name].Server == server {
			return name
		}
	}
	return ""
}

// ConfigWarnings returns a message for each unknown key in the configuration file. ReadConfig reports an unreadable file.
func ConfigWarnings() (warnings []string) {
	var raw struct {
		Contexts map[string]map[string]any `yaml:"contexts"`
		Others   map[string]any            `yaml:",inline"`
	}
	data, _ := textfile.Read(configFile())
	_ = yaml.Unmarshal(data, &raw)

	check := func(settings map[string]any, known ...string) {
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if nearest, edits := core.NearestName(name, known); edits > 0 {
				warnings = append(warnings, fmt.Sprintf("%s: unknown setting %q; did you mean %q?", configFile(), name, nearest))
			}
		}
	}

	check(raw.Others, "current", "contexts")
	for _, settings := range raw.Contexts {
		check(settings, "server", "user", "password", "token", "caFile")
	}
	return warnings
}
