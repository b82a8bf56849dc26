package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/leader/store"
	"stadion/offers"
)

// optionsWith returns options with the listed engines and providers. A word that ends in "!" is also set as the default.
func optionsWith(words string) *Options {
	o := &Options{}
	cfg := &o.Machine.Offers
	policy := &offers.SecretPolicy{}
	for word := range strings.FieldsSeq(words) {
		name, isSet := strings.CutSuffix(word, "!")
		if name == offers.ProviderFile || name == offers.ProviderVault || name == offers.ProviderStadion {
			cfg.Secrets = policy
			policy.Providers = append(policy.Providers, name)
			if isSet {
				policy.Default = name
			}
			continue
		}
		if name == offers.ProviderKubernetes {
			policy.Providers = append(policy.Providers, name)
		}
		if isSet || len(cfg.Engines) == 0 {
			cfg.DefaultEngine = core.ParseEngine(name)
			o.IsDefaultEngineSet = isSet
		}
		cfg.Engines = append(cfg.Engines, offers.Engine{Name: core.ParseEngine(name)})
	}
	return o
}

// Each case starts the servers of one cluster several times, with the settings between the commas.
func TestAddedEnginesAndProvidersKeepTheDefaults(t *testing.T) {
	for starts, want := range map[string]string{
		"file mesos, file mesos kubernetes":                           "mesos file",
		"file mesos, file vault mesos kubernetes":                     "mesos file",
		"kubernetes, mesos kubernetes":                                "kubernetes kubernetes",
		"mesos kubernetes, vault mesos kubernetes":                    "mesos kubernetes",
		"vault mesos kubernetes":                                      "mesos vault",
		"vault kubernetes":                                            "kubernetes kubernetes",
		"file mesos, file vault! mesos, file vault mesos":             "mesos vault",
		"mesos, mesos kubernetes!, mesos kubernetes":                  "kubernetes kubernetes",
		"kubernetes, mesos! kubernetes, mesos kubernetes":             "mesos kubernetes",
		"file mesos, file kubernetes":                                 "kubernetes file",
		"file mesos, mesos kubernetes, file vault mesos kubernetes":   "mesos file",
		"file mesos, vault mesos":                                     "have come from the provider file",
		"mesos, file mesos kubernetes":                                "--secrets_provider is required",
		"stadion mesos":                                               "mesos stadion",
		"stadion mesos kubernetes, stadion mesos kubernetes":          "mesos stadion",
		"stadion kubernetes":                                          "kubernetes stadion",
		"stadion vault kubernetes":                                    "kubernetes vault",
		"kubernetes, stadion kubernetes":                              "kubernetes kubernetes",
		"stadion vault mesos":                                         "mesos vault",
		"file mesos, stadion file mesos, file mesos":                  "mesos file",
		"mesos kubernetes, stadion mesos kubernetes":                  "mesos kubernetes",
		"mesos kubernetes, stadion mesos":                             "mesos stadion",
		"stadion mesos, stadion file mesos":                           "mesos file",
		"stadion mesos, stadion vault mesos":                          "mesos stadion",
		"stadion file mesos, stadion mesos, stadion file vault mesos": "mesos file",
		"file vault mesos":                                            "--secrets_provider is required",
	} {
		s := store.NewMemory().Open(store.Options{})
		got := ""
		for n, words := range strings.Split(starts, ",") {
			recorded, err := s.Defaults(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			o := optionsWith(words)
			if err := o.chooseDefaults(recorded, n == 0); err != nil {
				got = err.Error()
				break
			}
			if err := s.PutDefaults(t.Context(), o.defaults); err != nil {
				t.Fatal(err)
			}
			provider := o.defaults.SecretsProvider
			if policy := o.Machine.Offers.Secrets; policy != nil {
				provider = policy.Default
			}
			got = fmt.Sprint(o.Machine.Offers.DefaultEngine, " ", provider)
		}
		if !strings.Contains(got, want) {
			t.Errorf("defaults after %q = %q, want %q", starts, got, want)
		}
	}
}

func TestLeaderDoesNotOverwriteDefaultsThatChangedAfterItsStart(t *testing.T) {
	s := store.NewMemory().Open(store.Options{})
	leader := &term{store: s, opts: Options{defaults: store.Defaults{SecretsProvider: "file"}}}
	if err := leader.recordDefaults(t.Context()); err != nil {
		t.Fatalf("recordDefaults() in a new cluster = %v", err)
	}

	recovered := store.Defaults{Engine: "kubernetes"}
	if err := s.PutDefaults(t.Context(), recovered); err != nil {
		t.Fatal(err)
	}
	if err := leader.recordDefaults(t.Context()); !errors.Is(err, ErrRestart) {
		t.Errorf("recordDefaults() after a recovery = %v, want ErrRestart", err)
	}
	if got, _ := s.Defaults(t.Context()); got != recovered {
		t.Errorf("the stored defaults are %+v, want %+v", got, recovered)
	}
}
