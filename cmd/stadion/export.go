package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/gateway/routing"
	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/offers/kubernetes"
)

const exitIncomplete = 1 // exitIncomplete is the exit code if an app or pod has no manifest.

func exportCommand() *cobra.Command {
	c := &cobra.Command{Use: "export", Short: "Export apps as Kubernetes manifests"}
	c.AddCommand(newClientCommand(flags.ExportKubernetes, runExportKubernetes))
	return c
}

// runExportKubernetes prints the Kubernetes manifests of an app, pod or group. If an app or pod cannot be translated,
// it prints the other manifests and then returns an error.
func runExportKubernetes(ctx context.Context, f *flags.Values, connection cli.Connection) error {
	id, err := core.ParsePath(cmp.Or(f.Operand(), "/"), core.Root)
	if err != nil {
		return exitWith(exitFlag, "%w", err)
	}
	api, err := connection.Connect()
	if err != nil {
		return err
	}
	classes, err := parseIngressClasses(f.List("ingress_classes"))
	if err != nil {
		return err
	}
	specs, err := findExportedSpecs(ctx, api, id)
	if err != nil {
		return err
	}
	cfg, err := exportConfig(ctx, api, f)
	if err != nil {
		return err
	}
	manifests, missing, err := cfg.Export(specs, classes)
	if err != nil {
		return err
	}
	var list struct{ Jobs []struct{} }
	if id == core.Root && api.Get(ctx, "/v2/jobs?limit=1", &list) == nil && len(list.Jobs) > 0 {
		manifests = append([]byte("# not exported: scheduled jobs; list them with \"stadion job list\"\n"), manifests...)
	}
	if _, err := os.Stdout.Write(manifests); err != nil {
		return err
	}
	if len(missing) > 0 {
		return exitWith(exitIncomplete, "the export is incomplete, because there is no manifest for %v; search the output for "+
			"\"NO MANIFEST\" to see the reasons", missing)
	}
	return nil
}

// parseIngressClasses parses the GROUP=CLASS pairs of --ingress_classes.
func parseIngressClasses(pairs []string) (map[string]string, error) {
	classes := make(map[string]string)
	for _, pair := range pairs {
		group, class, _ := strings.Cut(pair, "=")
		if group == "" || class == "" {
			return nil, exitWith(exitFlag, "invalid value of --ingress_classes: expected GROUP=CLASS, got %q", pair)
		}
		classes[group] = class
	}
	return classes, nil
}

// findExportedSpecs returns the apps and pods at or below an ID, with their routes. It also reads the definitions
// outside that ID, because a password that one app configures can also protect the routes of another app.
func findExportedSpecs(ctx context.Context, api *client.Client, id core.PathID) ([]kubernetes.ExportedSpec, error) {
	all, err := cli.Find(ctx, api, core.Root)
	if err != nil {
		return nil, err
	}
	var specs []kubernetes.ExportedSpec
	portable := routing.FindPortableRoutes(all)
	for _, spec := range all {
		if !spec.SpecID().IsWithin(id) {
			continue
		}
		p := portable[spec.SpecID()]
		exported := kubernetes.ExportedSpec{Spec: spec, Dropped: p.Dropped}
		for _, route := range p.Routes {
			exported.Routes = append(exported.Routes, kubernetes.Route(route))
		}
		if p.IsRestricted {
			fmt.Fprintf(os.Stderr, "warning: routes of %s are not exported, because an Ingress cannot restrict access\n",
				spec.SpecID())
		}
		specs = append(specs, exported)
	}
	if len(specs) == 0 {
		// The result is empty for both an empty group and an unknown ID. This lookup returns an error for an unknown
		// ID.
		_, err = cli.Find(ctx, api, id)
	}
	return specs, err
}

// exportConfig returns the settings for the translation. Flags that are not set default to the server's values.
func exportConfig(ctx context.Context, api *client.Client, f *flags.Values) (kubernetes.Config, error) {
	var settings map[string]any
	if err := api.Get(ctx, "/config", &settings); err != nil { // requires the system permission
		fmt.Fprintln(os.Stderr, "warning: cannot read the server's Kubernetes settings; using the defaults:", err)
	}
	if err := f.SetDefaults(flags.TranslationDefaults(settings)); err != nil {
		return kubernetes.Config{}, err
	}
	cfg, err := kubernetesConfig(f)
	cfg.EnvPrefix, _ = settings["env_vars_prefix"].(string)
	return cfg, err
}
