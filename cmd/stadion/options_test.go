package main

import (
	"maps"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/server"
	"stadion/core"
	"stadion/marathonapi/jobs/workflows"
	"stadion/offers/kubernetes/translate"
)

func optionsFor(t *testing.T, args string) server.Options {
	t.Helper()
	o, err := serverOptions(parseServerFlags(t, strings.Fields(args)), zap.NewNop())
	if err != nil {
		t.Fatalf("serverOptions(%s): %v", args, err)
	}
	return o
}

func TestSecretsProviderImpliesFeature(t *testing.T) {
	if o := optionsFor(t, "--enable_features vips"); o.API.Definitions.Features["secrets"] {
		t.Error("the feature secrets is enabled without a provider")
	}
	o := optionsFor(t, "--enable_features vips --secrets_dir "+t.TempDir())
	if !o.API.Definitions.Features["secrets"] || o.API.Flags["enable_features"] != "vips,secrets" {
		t.Errorf("features = %v, reported as %q; want vips and secrets", o.Machine.Features, o.API.Flags["enable_features"])
	}
}

func TestAlertsShareNotificationFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--slack_url http://slack --mattermost_url http://mattermost": "http://slack",
		"--mattermost_url http://mattermost":                          "http://mattermost",
	} {
		o := optionsFor(t, args+" --mail_server smtp:25 --mail_from a@example.com")
		if o.Alerts.SlackURL != want || !o.Alerts.HasMailServer || o.Notifications.MattermostURL == "" {
			t.Errorf("%s: alerts = %+v, notifications = %+v; want %s and a mail server", args, o.Alerts.Flags,
				o.Notifications, want)
		}
	}
}

func TestExternalURL(t *testing.T) {
	const base = "https://example.com/stadion"
	o := optionsFor(t, "--external_url "+base+"/ --oidc_issuer https://id.example --oidc_client_id a "+
		"--http_permissions_file f")
	for _, c := range []struct{ got, want string }{
		{o.Alerts.LinkURL, base},
		{o.Access.SSO.RedirectURL, base + "/auth/callback"},
		{o.Machine.Jobs.OutputURL, base + workflows.OutputPath},
	} {
		if c.got != c.want {
			t.Errorf("derived URL = %q, want %q", c.got, c.want)
		}
	}
}

func TestDefaultEngineOfGroups(t *testing.T) {
	got := optionsFor(t, "--master m:5050 --kubeconfig x --default_engine /team=mesos,kubernetes").Machine.Offers
	want := map[core.PathID]core.Engine{"/team": core.Mesos}
	if got.DefaultEngine != translate.EngineName || !maps.Equal(got.EngineOfGroup, want) {
		t.Errorf("engines = %q and %v, want kubernetes and %v", got.DefaultEngine, got.EngineOfGroup, want)
	}
}

func TestKillDelayAppliesBehindServices(t *testing.T) {
	for delay, want := range map[string]time.Duration{"0": 3 * time.Second, "6s": 6 * time.Second} {
		args := "--kubeconfig x --kill_delay " + delay
		cfg, err := kubernetesConfig(parseServerFlags(t, strings.Fields(args)))
		onMesos := optionsFor(t, args).Machine.EndpointDelayMs
		if err != nil || cfg.StopDelay != want || onMesos != want.Milliseconds() {
			t.Errorf("%s: delays = %v and %d ms, error %v; want %v on both engines", args, cfg.StopDelay, onMesos, err, want)
		}
	}
}
