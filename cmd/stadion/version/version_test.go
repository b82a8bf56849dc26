package version

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionWithoutLinkerFlags(t *testing.T) {
	if got := String(); !regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9a-z.]+)?(\+[0-9a-z.]+)?$`).MatchString(got) {
		t.Errorf("String() = %q, want a semantic version", got)
	}
}

func TestBuildMetadata(t *testing.T) {
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "3f2a9c1d07be5544332211003f2a9c1d07be5544"}
	for want, settings := range map[string][]debug.BuildSetting{
		"":                    {{Key: "GOOS", Value: "linux"}},
		"+3f2a9c1d07be":       {commit, {Key: "vcs.modified", Value: "false"}},
		"+3f2a9c1d07be.dirty": {commit, {Key: "vcs.modified", Value: "true"}},
		"+42":                 {{Key: "vcs.revision", Value: "42"}},
	} {
		if got := buildMetadata(settings); got != want {
			t.Errorf("buildMetadata(%v) = %q, want %q", settings, got, want)
		}
	}
}

// The release workflow takes the release notes from this section of the changelog, and users follow the one in the upgrade notes.
func TestReleaseHasItsSections(t *testing.T) {
	for _, file := range []string{"../../../.github/CHANGELOG.md", "../docs/upgrade-notes.md"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if heading := "\n## " + strings.TrimSpace(release) + "\n"; !strings.Contains(string(text), heading) {
			t.Errorf("%s has no heading %q", file, heading)
		}
	}
}
