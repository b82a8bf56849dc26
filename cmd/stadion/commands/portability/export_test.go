package portability

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
)

func TestDirectoryDoesNotDefaultToTheNamespaceOfTheServer(t *testing.T) {
	onKubernetes := map[string]any{"kubeconfig": "in-cluster", "kubernetes_namespace": "apps"}
	for _, c := range []struct {
		args       string
		settings   map[string]any
		isRejected bool
	}{
		{"--output_dir out", onKubernetes, true},
		{"--output_dir out", nil, true},
		{"--output_dir out --kubernetes_namespace shop", onKubernetes, false},
		{"--output_dir out", map[string]any{"kubeconfig": nil}, false},
		{"", onKubernetes, false},
	} {
		f, err := flags.ExportKubernetes.Parse(strings.Fields(c.args), nil)
		if err != nil {
			t.Fatal(err)
		}

		e := &exportJob{estate: &cli.Estate{Settings: c.settings}}
		if err := e.readConfig(f); (err != nil) != c.isRejected {
			t.Errorf("%q with the settings %v: error = %v, want a rejection = %t", c.args, c.settings, err, c.isRejected)
		}
	}
}
