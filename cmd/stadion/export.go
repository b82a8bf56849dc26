package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli"
	"stadion/core"
)

// exportRows returns the flags of stadion export kubernetes. They include the server's flags that control how apps are
// translated to pods.
func exportRows() []flagRow {
	rows := []flagRow{{"server", "", text, kept, "export",
		"Comma-separated server URLs (default: STADION_URL, MARATHON_URL or http://127.0.0.1:8080)"}}
	for _, r := range flagTable {
		if strings.HasPrefix(r.name, kubernetesFlags) {
			rows = append(rows, r)
		}
	}
	return rows
}

const (
	kubernetesFlags = "kubernetes_" // prefix of the Kubernetes flags
	masked          = "xxxxxxxx"    // replaces secret values in the response of /config
)

func exportCommand() *cobra.Command {
	c := &cobra.Command{Use: "export", Short: "Export apps as Kubernetes manifests",
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() }}
	c.AddCommand(sub("kubernetes [ID]", "Print manifests that run apps without Stadion",
		exportRows(),
		runExportKubernetes))
	return c
}

// runExportKubernetes prints the Kubernetes manifests of an app, pod or group. Flags that are not set default to the
// server's values.
func runExportKubernetes(ctx context.Context, f *flagSet) error {
	id, err := core.ParsePath(cmp.Or(f.operand, "/"), core.Root)
	if err != nil {
		return exitWith(exitFlag, "%w", err)
	}
	api, err := cli.Connect(f.text("server"), "")
	if err != nil {
		return err
	}
	specs, err := cli.Find(ctx, api, id)
	if err != nil {
		return err
	}
	var settings map[string]any
	if err := api.Get(ctx, "/config", &settings); err != nil { // requires the system permission
		fmt.Fprintln(os.Stderr, "warning: how the server makes pods is not known, so defaults are used:", err)
	}
	own := make(map[string]string)
	for name, value := range settings {
		if strings.HasPrefix(name, kubernetesFlags) && value != nil && value != masked && f.fs.Lookup(name) != nil {
			own[name] = fmt.Sprint(value)
		}
	}
	if err := f.fill(own); err != nil {
		return err
	}
	cfg, err := kubernetesConfig(f)
	if err != nil {
		return err
	}
	manifests, err := cfg.Export(specs)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(manifests)
	return err
}
