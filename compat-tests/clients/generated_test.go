package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"stadion/compat-tests/harness"
)

// generatorWarning matches the output of a generator that has left something out. Its exit code does not always say so.
var generatorWarning = regexp.MustCompile(`(?i)warn|error|skipping|⚠|✘`)

// TestGeneratedClients_Slow generates clients from the server's OpenAPI document with the tools of ".ci/setup slow". Each client
// creates, scales, lists and deletes an app and a group.
func TestGeneratedClients_Slow(t *testing.T) {
	cache, _ := os.UserCacheDir()
	tools := filepath.Join(cache, "stadion/generators")
	harness.RequireProgram(t, filepath.Join(tools, "bin/openapi-python-client"))

	// The generators look for their formatter and for node in the PATH.
	t.Setenv("PATH", filepath.Join(tools, "bin")+":"+filepath.Join(tools, "node_modules/.bin")+":"+os.Getenv("PATH"))

	// prepare returns a server of its own, and a directory with a script and the server's document.
	prepare := func(t *testing.T, script string) (url, dir string) {
		server := harness.Dev(t)
		dir = t.TempDir()
		harness.Run(t, "scripts", "cp", script, dir)
		if err := os.WriteFile(filepath.Join(dir, "openapi.json"), server.Must("GET", "/v2/openapi.json", nil).Body, 0o600); err != nil {
			t.Fatal(err)
		}
		return server.URL, dir
	}

	generate := func(t *testing.T, dir, generator string, args ...string) {
		if output := harness.Run(t, dir, generator, args...); generatorWarning.MatchString(output) {
			t.Errorf("%s prints a warning:\n%s", generator, output)
		}
	}

	t.Run("Python", func(t *testing.T) {
		url, dir := prepare(t, "generated.py")
		generate(t, dir, "openapi-python-client", "generate", "--path", "openapi.json", "--meta", "none", "--fail-on-warning")
		harness.Run(t, dir, "python", "generated.py", url)
	})

	t.Run("TypeScript", func(t *testing.T) {
		url, dir := prepare(t, "generated.mts")
		harness.Run(t, dir, "ln", "-s", filepath.Join(tools, "node_modules"))
		generate(t, dir, "openapi-typescript", "openapi.json", "--output", "stadion.d.ts")
		harness.Run(t, dir, "tsc", "--strict", "--target", "es2022", "--module", "nodenext", "generated.mts")
		harness.Run(t, dir, "node", "generated.mjs", url)
	})
}
