package main

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
)

// writeChart packages the Helm chart with the version of the release and the given image as its default.
func (r *release) writeChart(image string) error {
	fields := map[string]map[string]string{
		"Chart.yaml": {"version": r.version, "appVersion": r.version, "  stadion.io/image": image},
	}

	var files []file
	chart := os.DirFS(r.packagingPath("chart"))
	err := fs.WalkDir(chart, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(chart, name)
		if err != nil {
			return err
		}

		for field, value := range fields[name] {
			line := regexp.MustCompile(`(?m)^` + field + `: .*$`)
			data = line.ReplaceAllLiteral(data, fmt.Appendf(nil, "%s: %q", field, value))
		}
		files = append(files, file{"stadion/" + name, 0o644, data})
		return nil
	})
	if err != nil {
		return err
	}

	return r.writeArtifact("stadion-"+r.version+".tgz", func(w io.Writer) error { return r.writeTarGzip(w, files) })
}
