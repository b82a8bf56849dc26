package proxy

import (
	"encoding/base64"
	"strings"
	"testing"

	"stadion/marathonapi/routing"
)

// secretHashes holds hashes of the password "secret" that the C library has generated.
var secretHashes = []string{
	"$1$salt$ez2vlPGdaLYkJam5pWs/Y1",
	"$5$stadion1$oZf.TTzfTasxbWQoVQNc8TPfX9LUJcaeY9kcaPLsb1C",
	"$5$rounds=1000$ab$bw4PhTdETPYycBP1S/MfHGVqzf4cldTXkxqJJ2X8w.3",
	"$6$saltsalt$TVLlQcbpFVof5W3Yz4DTP6gRstiNuHwwTt6GLc1E5n0U0aDehy0S5knV8wiOQSpT0Y77vwPZN.Pq.H91p5hVO1",
	"$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW",
}

// desSecretHash is a DES hash of the password "secret". The proxy does not support that format.
const desSecretHash = "abNANd1rDfiNc"

func basicAuth(credentials string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
}

// T-16.
func TestHashFormats(t *testing.T) {
	for _, hash := range secretHashes {
		matches := must(parseHash(hash))
		expect(t, hash+" matches the password", matches([]byte("secret")), true)
		expect(t, hash+" matches another password", matches([]byte("secres")), false)
		expect(t, hash+" matches the empty password", matches(nil), false)
	}
	for _, hash := range []string{
		"", "secret", "$7$a$b", "$5$", "$6$rounds=999999999$a$b", "$6$rounds=99999999999999999999$a$b",
		"$2y$31$" + strings.Repeat("a", 53), desSecretHash,
	} {
		if _, err := parseHash(hash); err == nil {
			t.Errorf("parseHash(%q) succeeded, want an error", hash)
		}
	}
}

// T-18.
func TestPasswords(t *testing.T) {
	password := func(host, path, user, hash string) routing.Password {
		return routing.Password{Match: routing.Match{Host: host, Path: path}, App: "/web", Realm: "Staff", User: user,
			Hash: hash}
	}
	table := tableOf(backendOf("web", echoTarget(t, "a")))
	table.Passwords = []routing.Password{
		password("", "/admin/root", "root", secretHashes[0]), password("web", "/admin/", "anna", secretHashes[1]),
		password("web", "/broken", "anna", "plain"), password("gone", "", "anna", secretHashes[0]),
	}
	f := start(t, table)
	for _, c := range []struct {
		uri, credentials string
		want             int
	}{
		{"/", ":", 200}, {"/admin/", "anna:secret", 200}, {"/admin/", "anna:wrong", 401},
		{"/admin/", "bob:secret", 401},
		{"/admin/root", "anna:secret", 401}, {"/admin/root", "root:secret", 200},
		{"/admin/root", "root:secret" + strings.Repeat("\x00", maxPasswordBytes), 401},
		{"/admin/x/../root", "anna:secret", 401}, {"/admin/../x", ":", 401},
		{"//admin/", ":", 401}, {"/%61dmin/", ":", 401}, {"/x/..%2Fadmin/.", ":", 401}, {"/x/..;/admin;a/", ":", 401},
		{"/broken", "anna:plain", 403},
	} {
		expect(t, "status for "+c.uri+" as "+c.credentials, f.get("web", c.uri, basicAuth(c.credentials)).StatusCode,
			c.want)
	}
	expect(t, "challenge", f.get("web", "/admin/").Header.Get("WWW-Authenticate"), `Basic realm="Staff"`)
	expect(t, "status of a host without a route", f.get("gone", "/").StatusCode, 503)
	expect(t, "number of problems", len(f.Problems()), 1)
}

// T-16: A DES hash denies every request, even one with the correct password.
func TestDESHashDeniesAccess(t *testing.T) {
	table := tableOf(backendOf("web", echoTarget(t, "a")))
	table.Passwords = []routing.Password{{Match: routing.Match{Host: "web"}, App: "/web", User: "anna", Hash: desSecretHash}}
	f := start(t, table)

	expect(t, "status without credentials", f.get("web", "/").StatusCode, 403)
	for _, credentials := range []string{"anna:secret", "anna:" + desSecretHash, "anna:"} {
		expect(t, "status as "+credentials, f.get("web", "/", basicAuth(credentials)).StatusCode, 403)
	}
}

func TestKnownPasswordIsAcceptedWhileHashingIsSaturated(t *testing.T) {
	v, slots := newVerifier(secretHashes[0]), make(chan struct{}, 1)
	expect(t, "verify(secret)", must(v.verify(t.Context(), "secret", slots)), true)
	slots <- struct{}{}
	expect(t, "verify(secret) without a slot", must(v.verify(canceledContext(), "secret", slots)), true)
	if correct, err := v.verify(canceledContext(), "guess", slots); correct || err == nil {
		t.Errorf("verify(guess) without a slot = %v, %v, want false and an error", correct, err)
	}
	expect(t, "slots that the verifier still holds", len(v.slot), 0)
}
