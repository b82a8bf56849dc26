package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/status/explain"
)

func TestEveryReasonHasASection(t *testing.T) {
	checker := newLinkChecker(repositoryManual)
	for _, reason := range explain.Reasons() {
		target := (&core.Diagnosis{Reason: string(reason)}).ManualPath()
		if problem := checker.check("", strings.TrimPrefix(target, "/docs/")); problem != "" {
			t.Errorf("the reason %q links to %s: %s", reason, target, problem)
		}
	}
}

// The product writes each link to the manual as "/docs/PAGE" or "/docs/PAGE#anchor".
func TestLinksFromTheProductExist(t *testing.T) {
	link := regexp.MustCompile(`[" ]/docs/([a-z][a-z-]*(?:#[\w-]+)?)`)
	repository, checker, found := os.DirFS("../../.."), newLinkChecker(repositoryManual), 0
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (file == "compat-tests" || file == ".git"):
			return fs.SkipDir
		case path.Ext(file) != ".go" && path.Ext(file) != ".html" || strings.HasSuffix(file, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(repository, file)
		for _, match := range link.FindAllStringSubmatch(string(source), -1) {
			found++
			if problem := checker.check("", match[1]); problem != "" {
				t.Errorf("%s links to /docs/%s: %s", file, match[1], problem)
			}
		}
		return err
	})
	if err != nil || found < 10 {
		t.Errorf("found %d links with error %v, want at least 10", found, err)
	}
}
