package version

import (
	"encoding/json"
	"errors"
	"io"
	"runtime/debug"
)

// writeSBOM writes a CycloneDX 1.5 software bill of materials, which lists the modules in the binary's build information.
func writeSBOM(w io.Writer) error {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return errors.New("this binary contains no build information")
	}

	type property struct {
		Name  string `json:"name"`
		Value string `json:"value"`
	}
	type component struct {
		Type       string     `json:"type"`
		Name       string     `json:"name"`
		Version    string     `json:"version"`
		PURL       string     `json:"purl,omitempty"`
		Properties []property `json:"properties,omitempty"`
	}

	out := struct {
		Format     string      `json:"bomFormat"`
		Spec       string      `json:"specVersion"`
		Version    int         `json:"version"`
		Metadata   any         `json:"metadata"`
		Components []component `json:"components"`
	}{
		Format:     "CycloneDX",
		Spec:       "1.5",
		Version:    1,
		Metadata:   map[string]any{"component": component{Type: "application", Name: "stadion", Version: String()}},
		Components: []component{{Type: "application", Name: "go", Version: info.GoVersion}},
	}

	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		c := component{Type: "library", Name: m.Path, Version: m.Version, PURL: "pkg:golang/" + m.Path + "@" + m.Version}
		if m.Sum != "" {
			c.Properties = []property{{"go.sum", m.Sum}}
		}
		out.Components = append(out.Components, c)
	}

	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(out)
}
