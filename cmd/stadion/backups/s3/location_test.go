package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for uri, want := range map[string]Location{
		"s3://a.b/c/d%20e?endpoint=evil":                           {"a.b", "c/d e", "", "", ""},
		"s3://b/k?region=eu-west-1&access_key=A&secret_key=x+/%2B": {"b", "k", "eu-west-1", "A", "x+/+"},
	} {
		if got, err := Parse(uri); err != nil || got != want {
			t.Errorf("Parse(%q) = %#v, %v; want %#v", uri, got, err, want)
		}
	}

	for _, uri := range []string{"", "s3:///k", "s3://a:hunter2@b/k", "s3://a:hunter2/x@b/k", "s3://b/k?secret_key=hunter2%",
		"s3://b/k&secret_key=hunter2", "s3://b/a/%2E%2E/k", "s3://b/k?region=evil.example/", "s3://b:80/k"} {
		if _, err := Parse(uri); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("Parse(%q) = %v, want an error without the secret", uri, err)
		}
	}
}

func TestCovers(t *testing.T) {
	folder, _ := ParseFolder("s3://b/shop")
	for uri, want := range map[string]bool{
		"s3://b/shop/a": true, "s3://b/shop/a/b": true, "s3://b/shop2/a": false, "s3://c/shop/a": false,
	} {
		l, _ := Parse(uri)
		if folder.Covers(l) != want || folder.WithKey("shop/state").Covers(l) != want {
			t.Errorf("Covers(%s) = %v, want %v", uri, !want, want)
		}
	}
}

func TestCredentialsFallBackToTheRole(t *testing.T) {
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"AccessKeyId": "role", "SecretAccessKey": "secret", "Token": "token"}`)
	}))
	defer role.Close()

	for _, name := range []string{"ACCESS_KEY", "ACCESS_KEY_ID", "WEB_IDENTITY_TOKEN_FILE", "CONTAINER_CREDENTIALS_RELATIVE_URI"} {
		t.Setenv("AWS_"+name, "")
	}
	t.Setenv("AWS_CREDENTIAL_PROFILES_FILE", t.TempDir()+"/missing")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)

	keys, err := Location{accessKey: "without a secret key"}.findCredentials()
	if err != nil || keys.AccessKeyID != "role" || keys.SessionToken != "token" {
		t.Errorf("findCredentials() = %q, %v; want the role with its token", keys.AccessKeyID, err)
	}
}
