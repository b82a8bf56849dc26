package secrets

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/core/badreplies"
	"stadion/core/dial"
	"stadion/core/outbound"
)

// playVault plays the table against a client that logs in with an AppRole.
func playVault(t *testing.T, c badreplies.Client, attempt func(context.Context, *testing.T, *Vault) error) {
	cfg := appRoleConfig(t)
	c.Healthy, _ = startVault(t, cfg)
	cfg.Path, cfg.Log = "kv/stadion", zap.NewNop()

	c.Start = func(t *testing.T, url string) badreplies.Attempt {
		t.Setenv("VAULT_ADDR", url)
		v, err := NewVault(cfg)
		if err != nil {
			t.Fatal(err)
		}
		v.client.CloneConfig().HttpClient.Transport.(*outbound.Transport).Next.(*http.Transport).DialContext = dial.Dialer{}.DialContext

		return func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, readTimeout)
			defer cancel()
			return attempt(ctx, t, v)
		}
	}
	badreplies.Play(t, c)
}

func TestVaultReadsSurviveBadReplies(t *testing.T) {
	playVault(t, badreplies.Client{Partial: `{"data":{}}`}, func(ctx context.Context, t *testing.T, v *Vault) error {
		_, err := v.Read(ctx, "shop/db", "password")
		if isWithdrawn(err) {
			t.Errorf("Read() = %v, want an outage, which keeps the cached value", err)
		}
		return err
	})
}

func TestVaultLoginSurvivesBadReplies(t *testing.T) {
	c := badreplies.Client{Path: "/v1/auth/approle/login", Partial: `{"auth":{}}`}
	playVault(t, c, func(ctx context.Context, t *testing.T, v *Vault) error {
		if v.login.err == nil { // A new secret ID makes the server log in.
			writeCredential(t, v.cfg.SecretIDFile, fmt.Sprint(time.Now().Unix()))
		}

		v.maintainToken(ctx)
		if v.login.token == "" {
			t.Errorf("the server has no token after the error %v, want the previous one", v.login.err)
		}
		return v.login.err
	})
}
