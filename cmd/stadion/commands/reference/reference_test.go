package reference

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stadion/marathonapi/checks/schema"
)

// namesInSources returns the STADION_* string literals of the product, each with a file that contains it.
func namesInSources(t *testing.T) map[string]string {
	t.Helper()
	literal := regexp.MustCompile(`"(STADION_[A-Z0-9_]+)"`)
	repository, names := os.DirFS("../../../.."), map[string]string{}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{"compat-tests", "cmd/stadion/commands/reference", "cmd/stadion/manual",
			"marathonapi/checks/schema", ".git"}, file):
			return fs.SkipDir
		case path.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, file)
		for _, match := range literal.FindAllSubmatch(source, -1) {
			names[string(match[1])] = file
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestAllNamesAreDocumented(t *testing.T) {
	var documented []string
	for _, group := range schema.LabelGroups {
		for _, l := range group.Labels {
			documented = append(documented, l.Name)
		}
	}
	for _, variable := range schema.TaskVariables {
		documented = append(documented, variable[0])
	}
	used := namesInSources(t)
	for name, file := range used {
		if !slices.Contains(slices.Concat(documented, schema.ProcessVariables), name) {
			t.Errorf("%s uses %s; add it to schema.LabelGroups, schema.TaskVariables or schema.ProcessVariables", file, name)
		}
	}
	for _, name := range documented {
		if used[name] == "" {
			t.Errorf("%s is documented, but the code does not use it", name)
		}
	}
}

func TestProse(t *testing.T) {
	for text, want := range map[string]string{
		"see --http_port, or --dry-run": "see `--http_port`, or `--dry-run`",
		"set STADION_URL to <url>":      "set `STADION_URL` to \\<url>",
		"* or [a] in snake_case, _b_":   `\* or \[a] in snake_case, \_b\_`,
	} {
		if got := prose(text); got != want {
			t.Errorf("prose(%q) = %q, want %q", text, got, want)
		}
	}
}
