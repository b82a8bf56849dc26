package commands

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"filippo.io/age"
	"go.uber.org/zap"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/commands/dev"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/server"
	"stadion/core/cafile"
	"stadion/core/pkitest"
	"stadion/leader/election"
	"stadion/leader/secrets"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
	"stadion/marathonapi/controllers/alerts"
	"stadion/marathonapi/controllers/autoscale"
	"stadion/marathonapi/controllers/capacity"
	"stadion/marathonapi/gateway"
	"stadion/marathonapi/status/charts"
	"stadion/offers/kubernetes/translate"
	"stadion/offers/mesos"
)

// syntax is a family of formats that allow the same variations.
type syntax int

const (
	asYAML syntax = iota
	asJSON
	asLines    // fields that white space separates, with comments
	asSettings // an environment file, which systemd reads too
	asPEM
	asToken    // one word
	asPassword // one line, in which every character counts
)

// inputFile is a kind of file that users supply.
type inputFile struct {
	name   string
	syntax syntax
	clean  string
	want   string // a part of the result for the clean file
	read   func(file string) (result any, err error)
}

// savedForm is a way in which a user or a program saves a file.
type savedForm struct {
	name string
	save func(clean string, s syntax) string
	// causes holds a part of the error for each syntax that rejects the form. All others must yield the clean file's result.
	causes map[syntax]string
}

func inUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

func withCRLF(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

// only applies a change to some syntaxes, because it would mean something else in the others.
func only(change func(string) string, syntaxes ...syntax) func(string, syntax) string {
	return func(text string, s syntax) string {
		for _, candidate := range syntaxes {
			if s == candidate {
				return change(text)
			}
		}
		return text
	}
}

func always(change func(string) string) func(string, syntax) string {
	return func(text string, _ syntax) string { return change(text) }
}

func prefixing(prefix string) func(string) string {
	return func(text string) string { return prefix + text }
}

func savedForms() []savedForm {
	const invalid, nul = "the text is not valid UTF-8", "NUL byte, as UTF-16"
	hasMark := map[syntax]string{asSettings: "line 1: systemd cannot read a byte order mark"}

	return []savedForm{
		{"byte order mark", always(prefixing("\ufeff")), hasMark},
		{"UTF-16 of PowerShell", always(func(s string) string { return inUTF16("\ufeff"+withCRLF(s), binary.LittleEndian) }), hasMark},
		{"UTF-16, big-endian", always(func(s string) string { return inUTF16("\ufeff"+s, binary.BigEndian) }), hasMark},
		{"UTF-16 without a mark", always(func(s string) string { return inUTF16(s, binary.LittleEndian) }),
			map[syntax]string{asYAML: nul, asJSON: nul, asLines: nul, asSettings: nul, asPEM: nul, asToken: nul, asPassword: nul}},
		{"CRLF", always(withCRLF), nil},
		{"CR", always(strings.NewReplacer("\n", "\r").Replace), nil},
		{"no final newline", always(func(s string) string { return strings.TrimSuffix(s, "\n") }), nil},
		{"blank lines", always(func(s string) string { return s + "\n\n" }), nil},
		{"tabs between fields", only(strings.NewReplacer(" ", "\t").Replace, asJSON, asLines), nil},
		{"tabs as indentation", only(strings.NewReplacer("\n  ", "\n\t").Replace, asYAML), map[syntax]string{asYAML: "no tab"}},
		{"trailing spaces", always(strings.NewReplacer("\n", " \t\n").Replace), map[syntax]string{asPassword: "ends with white space"}},
		{"comment line", always(prefixing("# Müller's file\n")),
			map[syntax]string{asToken: "one token and nothing else", asPassword: "has several lines"}},
		{"comment after a tab", only(strings.NewReplacer("\n", "\t# bob left\n").Replace, asYAML, asJSON, asLines, asSettings),
			map[syntax]string{asSettings: "line 1: systemd makes the comment a part of the value"}},
		{"comment in Windows-1252", only(prefixing("# M\xfcller\n"), asYAML, asJSON, asLines, asSettings, asPEM),
			map[syntax]string{asYAML: "line 1: " + invalid, asJSON: "line 1: " + invalid}},
		{"value in Windows-1252", always(strings.NewReplacer("ü", "\xfc").Replace),
			map[syntax]string{asYAML: invalid, asJSON: invalid, asLines: invalid, asSettings: invalid,
				asToken: invalid, asPassword: invalid}},
	}
}

// withBytes adapts a reader that receives the contents of a file.
func withBytes(parse func(data []byte) (any, error)) func(string) (any, error) {
	return func(file string) (any, error) {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		return parse(data)
	}
}

func definitionFiles(t *testing.T) []inputFile {
	readDefinitions := func(file string) (any, error) {
		var all []string
		err := cli.ReadDefinitions(t.Context(), []string{file}, func(_ string, _ bool, text []byte) { all = append(all, string(text)) })
		return all, err
	}
	readVariables := withBytes(func(data []byte) (any, error) {
		variables, err := schema.ParseVariables("", data)
		if err != nil {
			return nil, err
		}
		return variables.Substitute(schema.App, `{"env":"${var.env}"}`)
	})
	readContexts := func(file string) (any, error) {
		t.Setenv("STADION_CONFIG", file)
		var out strings.Builder
		root := cli.Root()
		root.SetOut(&out)
		root.SetArgs([]string{"context", "list"})
		err := root.ExecuteContext(t.Context())
		return out.String(), err
	}

	return []inputFile{
		{"definitions in YAML", asYAML, "id: a\nenv:\n  CITY: Zürich\n---\nid: b\n", `"Zürich"}} {"id":"/b"}`, readDefinitions},
		{"definitions in JSON", asJSON, "[{\n  \"id\": \"a\", \"cmd\": \"Zürich\"},\n{\"id\": \"b\"}]\n", `Zürich"} {"id":"/b"}`,
			readDefinitions},
		{"variables in YAML", asYAML, "env:\n  CITY: Zürich\n", "Zürich", readVariables},
		{"variables in JSON", asJSON, "{\n  \"env\": {\"CITY\": \"Zürich\"}\n}\n", "Zürich", readVariables},
		{"contexts", asYAML, "contexts:\n  prod: {server: 'http://127.0.0.1:1', user: jürgen}\n", "jürgen", readContexts},
	}
}

const passwordHash = "$2y$04$Qkyy6sRK4YTsH0HqjVmBEufmwv3vkAqrqczNfUU2N6q4ElmK.UHai" // of "pw"

func credentialFiles(t *testing.T) []inputFile {
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, hasPassword := r.BasicAuth()
		if hasPassword && user+":"+password != "lb:püss wört" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = fmt.Fprintf(w, "%q", user+":"+password)
	}))
	t.Cleanup(echo.Close)
	request := func(api *client.Client, err error) (any, error) {
		if err != nil {
			return nil, err
		}
		var credentials string
		err = api.Get(t.Context(), "/", &credentials)
		return credentials, err
	}

	return []inputFile{
		{"users", asLines, "jürgen:" + passwordHash + "\nann:" + passwordHash + "\n", "true true", func(file string) (any, error) {
			users, err := auth.ReadUsers("", file)
			if err != nil {
				return nil, err
			}
			return []bool{users.Check(t.Context(), "jürgen", "pw"), users.Check(t.Context(), "ann", "pw")}, nil
		}},
		{"permissions", asLines, "@ops: jürgen\n@ops * /\n", "true false", func(file string) (any, error) {
			rules, err := auth.ReadRules(file)
			return []bool{rules.ActorFor("jürgen").HasAny(), rules.ActorFor("bob").HasAny()}, err
		}},
		{"token", asToken, "tüken\n", "tüken", func(file string) (any, error) { return client.TokenFromFile(file)() }},
		{"secret for Mesos", asPassword, "püss wört\n", "püss wört", func(file string) (any, error) {
			secret, err := options.ReadSecretFile("flag", file)
			if err != nil {
				return nil, err
			}
			return secret, mesos.Config{Master: echo.URL, Framework: mesos.FrameworkInfo{Principal: "lb"},
				Secret: secret}.Probe(t.Context())
		}},
		{"credentials of a gateway", asPassword, "lb:püss wört\n", "lb:püss wört", func(file string) (any, error) {
			return request(gateway.NewClient(gateway.Flags{CredentialsFile: file}, gateway.API{URLs: []string{echo.URL}}))
		}},
		{"server URLs", asLines, echo.URL + "\n", ":", func(file string) (any, error) {
			return request(client.New([]string{"file://" + file}, client.Options{}))
		}},
	}
}

func keyFiles(t *testing.T) []inputFile {
	var login atomic.Value
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // A partial body fails the test.
		login.Store(r.Header.Get("X-Vault-Token") + string(body))
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(vault.Close)
	t.Setenv("VAULT_ADDR", vault.URL)
	t.Setenv("VAULT_AGENT_ADDR", "")

	logIn := func(config secrets.VaultConfig) (any, error) {
		config.Path, config.Log = "kv", zap.NewNop()
		provider, err := secrets.NewVault(config)
		if err != nil {
			return nil, err
		}

		login.Store("")
		_, _ = provider.Read(t.Context(), "db", "password") // The server rejects every login.
		return login.Load(), nil
	}

	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	upload, err := backupkey.Encrypt(strings.NewReader("the state"), identity.Recipient().String())
	if err != nil {
		t.Fatal(err)
	}

	return []inputFile{
		{"token for Vault", asToken, "tüken\n", "tüken", func(file string) (any, error) {
			return logIn(secrets.VaultConfig{TokenFile: file})
		}},
		{"AppRole for Vault", asToken, "tüken\n", `"secret_id":"tüken"`, func(file string) (any, error) {
			return logIn(secrets.VaultConfig{RoleIDFile: file, SecretIDFile: file})
		}},
		{"OIDC client secret", asToken, "tüken\n", "tüken", func(file string) (any, error) { return server.ReadClientSecret(file) }},
		{"backup key", asToken, identity.String() + "\n", "the state", func(file string) (any, error) {
			plain, err := backupkey.Open(bytes.NewReader(upload), file)
			if err != nil {
				return nil, err
			}
			contents, err := io.ReadAll(plain)
			return string(contents), err
		}},
		{"credentials of the emulator", asLines, "jürgen a\nann b\n", "ann:b jürgen:a", func(file string) (any, error) {
			return dev.ReadCredentials(file)
		}},
	}
}

func addressFiles(t *testing.T) []inputFile {
	peer := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(peer.Close)

	return []inputFile{
		{"Mesos master", asLines, peer.URL + "\n", "reached", func(file string) (any, error) {
			return "reached", mesos.Config{Master: "file://" + file}.Probe(t.Context())
		}},
		// The peer is no etcd, so the result is the list of endpoints in the error.
		{"etcd endpoints", asLines, peer.URL + "\n" + peer.URL + "\n", peer.URL + ", " + peer.URL, func(file string) (any, error) {
			_, err := election.Dial(t.Context(), election.EtcdConfig{Endpoints: []string{"file://" + file}, Timeout: time.Millisecond})
			if match := regexp.MustCompile(`etcd at (.*?)(: | is not)`).FindStringSubmatch(fmt.Sprint(err)); match != nil {
				return match[1], nil
			}
			return nil, err
		}},
	}
}

func settingsFiles() []inputFile {
	return []inputFile{
		{"settings", asSettings, "MARATHON_MESOS_USER=jürgen\n", "USER:jürgen", func(file string) (any, error) {
			if err := (installation.Layout{}).CheckEnvironment(file); err != nil {
				return nil, err
			}
			return installation.Layout{}.ReadEnvironment(file)
		}},
		{"alerts", asYAML, "webhooks:\n  a: {url: 'http://127.0.0.1:1/ü'}\nops: webhook:a\n", "/ü", withBytes(func(data []byte) (any, error) {
			return alerts.ParseConfig(data, alerts.Flags{})
		})},
		{"capacity", asYAML, "attribute: pool\nrules:\n  zürich: {minIdle: 1}\n", "zürich", func(file string) (any, error) {
			return capacity.ReadRules(file)
		}},
		{"queries", asYAML, "url: http://127.0.0.1:1\nqueries:\n  lag: up{a=\"ü\"}\n", "lag", func(file string) (any, error) {
			queries, err := autoscale.ReadQueries(file)
			if err != nil {
				return nil, err
			}
			return queries.Names(), nil
		}},
		{"Prometheus", asYAML, "labels:\n  city: Zürich\nurl: http://127.0.0.1:1\n", "true", func(file string) (any, error) {
			archive, err := charts.NewArchive(charts.ArchiveConfig{File: file})
			return archive != nil, err
		}},
		{"pod patches", asYAML, "/a:\n  metadata: {annotations: {a: ü}}\n/:\n  spec: {tolerations: [{key: web, operator: Exists}]}\n", "web",
			func(file string) (any, error) {
				var patches translate.PodPatches
				err := patches.Load(file)
				return patches.PolicyOf("/a/b"), err
			}},
	}
}

// newKeyPair returns a certificate and its key in PEM format.
func newKeyPair(t *testing.T) string {
	contents, err := os.ReadFile(pkitest.New(t).Issue("server", time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	return string(contents)
}

func readKeyPair(file string) (any, error) {
	pair, err := cafile.LoadKeyPair(file, file)
	if err != nil {
		return nil, err
	}
	return pair.Leaf.Subject.CommonName, nil
}

func certificateFiles(t *testing.T) []inputFile {
	first, second := newKeyPair(t), newKeyPair(t)
	both := x509.NewCertPool()
	both.AppendCertsFromPEM([]byte(first + second))

	readCAs := func(file string) (any, error) {
		pool := x509.NewCertPool()
		err := cafile.Append(pool, file)
		return pool.Equal(both), err
	}
	return []inputFile{
		{"certificate and key", asPEM, first, "server", readKeyPair},
		{"CAs", asPEM, first + second, "true", readCAs},
		{"CAs that cat has joined", asPEM, strings.TrimSpace(first) + "\ufeff" + second, "true", readCAs},
	}
}

func TestEveryInputFileInEverySavedForm(t *testing.T) {
	file := filepath.Join(t.TempDir(), "input")
	read := func(kind inputFile, contents string) (string, error) {
		if err := os.WriteFile(file, []byte(contents), 0o600); err != nil {
			t.Fatal(err)
		}
		result, err := kind.read(file)
		return fmt.Sprint(result), err
	}

	for _, kinds := range [][]inputFile{definitionFiles(t), credentialFiles(t), settingsFiles(), certificateFiles(t),
		keyFiles(t), addressFiles(t)} {
		for _, kind := range kinds {
			want, err := read(kind, kind.clean)
			if err != nil || !strings.Contains(want, kind.want) {
				t.Errorf("%s, clean: got %s, %v, want %s", kind.name, want, err, kind.want)
				continue
			}

			for _, form := range savedForms() {
				saved := form.save(kind.clean, kind.syntax)
				got, err := read(kind, saved)
				cause, isRejected := form.causes[kind.syntax]
				if isRejected && saved != kind.clean {
					if err == nil || !strings.Contains(err.Error(), cause) {
						t.Errorf("%s, %s: got the error %v, want %q", kind.name, form.name, err, cause)
					}
				} else if err != nil || got != want {
					t.Errorf("%s, %s: got %s, %v, want %s", kind.name, form.name, got, err, want)
				}
			}
		}
	}
}

func TestMistakesInInputFilesAreNamed(t *testing.T) {
	readers := map[string]func(string) (any, error){"certificate and key": readKeyPair}
	for _, kind := range append(credentialFiles(t), settingsFiles()...) {
		readers[kind.name] = kind.read
	}
	certificate, _ := pem.Decode([]byte(newKeyPair(t)))
	encryptedKey := &pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("key")}

	for _, test := range []struct{ kind, contents, want string }{
		{"users", "ann:" + passwordHash + "bob:" + passwordHash, "line 1: user ann: text follows the hash"},
		{"permissions", "@ops: ann# bob left", "a comment begins with white space and #"},
		{"permissions", "@ops: ann // bob left", "a comment begins with white space and #"},
		{"permissions", "@all: " + strings.Repeat("someone@example.com, ", 4000) + "\nann", "line 2: expected USER"},
		{"settings", "A=1\nexport MARATHON_MESOS_USER=deploy", `line 2: systemd ignores this line; write NAME=value without "export"`},
		{"settings", `A="1" # one`, "no comment after the closing quote"},
		{"alerts", "ops: #ops\n", "ops: expected one of #CHANNEL"},
		{"alerts", "mailDomains: []\n---\nops: '#ops'", "line 3: a second document"},
		{"capacity", "attribute: pool\n---\nrules: {}", "line 3: a second document"},
		{"queries", "url: http://a\n---\nqueries: {}", "line 3: a second document"},
		{"Prometheus", "url: http://a\n---\nlabels: {}", "line 3: a second document"},
		{"pod patches", "/a: {}\n---\n/b: {}", "line 3: a second document"},
		{"certificate and key", string(certificate.Bytes), "is in DER format"},
		{"certificate and key", string(pem.EncodeToMemory(certificate)) + string(pem.EncodeToMemory(encryptedKey)), "key is encrypted"},
	} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(test.contents), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readers[test.kind](file); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s with %.50q: got the error %v, want %q", test.kind, test.contents, err, test.want)
		}
	}
}

// systemd starts a server despite these lines, so they must not block its maintenance or a recovery from its backup.
func TestExistingSettingsStayReadable(t *testing.T) {
	got, err := installation.ParseEnvironment([]byte("\ufeffA=1\nexport B=2\n# M\xfcller\nC=3 # ours\n"))
	if fmt.Sprint(got) != "map[C:3 # ours]" || err != nil {
		t.Errorf("ParseEnvironment() = %v, %v, want only the variable that systemd sets", got, err)
	}
}
