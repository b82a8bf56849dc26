package harness

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// BinaryVariable names the environment variable with the path of a built binary.
const BinaryVariable = "STADION_BINARY"

var binary struct {
	sync.Once
	path, dir string
	err       error
}

// Binary is the path of the binary under test: STADION_BINARY, or what is built
// from the parent module once per test process. Call Main to remove it again.
func Binary(t testing.TB) string {
	t.Helper()
	binary.Do(buildBinary)
	if binary.err != nil {
		t.Fatal(binary.err)
	}
	return binary.path
}

func buildBinary() {
	if binary.path = os.Getenv(BinaryVariable); binary.path != "" {
		return
	}
	if binary.dir, binary.err = os.MkdirTemp("", "stadion-compat-"); binary.err != nil {
		return
	}
	binary.path = filepath.Join(binary.dir, "stadion")
	binary.err = compile(binary.path)
}

// compile builds the server into path with the same options as the Makefile, so that both share the build cache.
// Each setting has the form "package.variable=value" and is passed to the linker.
func compile(path string, settings ...string) error {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "stadion").Output()
	if err != nil {
		return fmt.Errorf("find the sources of the stadion binary: %w", err)
	}
	flags := "-s -w"
	for _, s := range settings {
		flags += " -X " + s
	}
	build := exec.Command("go", "build", "-trimpath", "-ldflags", flags, "-o", path, "./cmd/stadion")
	build.Dir, build.Env = strings.TrimSpace(string(root)), append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the stadion binary: %w\n%s", err, out)
	}
	return nil
}

// Build builds another binary from the sources of the parent module, with settings for the linker
// ("package.variable=value").
func Build(t testing.TB, settings ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "stadion")
	if err := compile(path, settings...); err != nil {
		t.Fatal(err)
	}
	return path
}

// sideBySide is how many tests of a package run at once. They mostly wait, so more
// than a small machine has cores.
const sideBySide = 6

// Main runs the tests of a package and removes the binary that was built for
// them. A TestMain ends with it. -parallel wins over sideBySide.
func Main(m *testing.M) { MainWith(m, func() {}) }

// MainWith is Main with something to do after the tests.
func MainWith(m *testing.M, after func()) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		if err := flag.Set("test.parallel", fmt.Sprint(sideBySide)); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	after()
	if binary.dir != "" {
		if err := os.RemoveAll(binary.dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(code)
}
