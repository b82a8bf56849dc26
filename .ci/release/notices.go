package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const noticesFile = "THIRD_PARTY_NOTICES"

var licenseName = regexp.MustCompile(`(?i)^(licen[sc]e|copying|notice|patents)([-_.].*)?$`)

// collectNotices returns the license files of all modules in the binary for an operating system. It fails if a module has
// none.
func (r *release) collectNotices(goos string) ([]byte, error) {
	program := "./cmd/stadion"
	if goos != "linux" {
		program += "/client"
	}

	list := exec.Command("go", "list", "-deps", "-f",
		"{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}", program)
	list.Dir = r.source
	list.Env = append(os.Environ(), "GOOS="+goos)
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the modules of %s: %w", program, err)
	}

	notices := []byte("Stadion contains the following software. The license of golang.org/x/sys also applies to Go's standard library.\n")
	for _, line := range slices.Compact(slices.Sorted(strings.Lines(string(output)))) {
		module, directory, _ := strings.Cut(strings.TrimSpace(line), "\t")
		entries, err := os.ReadDir(directory)
		if err != nil {
			return nil, err
		}
		entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.IsDir() || !licenseName.MatchString(e.Name()) })
		if len(entries) == 0 {
			return nil, fmt.Errorf("the module %s has no license file; replace that module", module)
		}

		for _, entry := range entries {
			text, err := os.ReadFile(filepath.Join(directory, entry.Name()))
			if err != nil {
				return nil, err
			}
			notices = fmt.Appendf(notices, "\n======== %s: %s ========\n\n%s", module, entry.Name(), text)
		}
	}
	return notices, nil
}
