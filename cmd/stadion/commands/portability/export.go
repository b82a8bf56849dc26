package portability

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/polling"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/version"
	"stadion/core"
	"stadion/leader/secrets"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/client"
	"stadion/marathonapi/related"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/export"
)

const exitIncomplete = 1 // exitIncomplete is the exit code if a definition has no manifest.

// ExportCommand returns "stadion export" with its subcommand.
func ExportCommand() *cobra.Command {
	c := &cobra.Command{Use: "export", Short: "Export apps as Kubernetes manifests"}
	c.AddCommand(frame.NewClientCommand(flags.ExportKubernetes, runExportKubernetes))
	return c
}

// exportJob holds everything that stadion export kubernetes has read from its flags and from the server.
type exportJob struct {
	api      *client.Client
	estate   *cli.Estate
	config   kubernetes.Config
	options  export.Settings
	selected []export.Item
	// relatedTo is the exported ID if the server may omit the unrelated definitions, and otherwise empty.
	relatedTo core.PathID
}

// runExportKubernetes exports an app, pod, job or group. If a definition cannot be translated, it writes the other
// manifests and then returns an error.
func runExportKubernetes(ctx context.Context, f *flags.Values, connection cli.Connection) error {
	if f.Export.NamespacePerGroup && f.Export.Directory == "" {
		return server.Errorf(server.ExitFlag, "--namespace_per_group requires --output_dir")
	}

	e, err := readExportJob(ctx, f, connection)
	if err != nil {
		return err
	}

	var missing []core.PathID
	if dir := f.Export.Directory; dir != "" {
		missing, err = export.ToDirectory(&e.config.Options, dir, e.selected, &e.options)
	} else {
		missing, err = e.printManifests()
	}
	if err != nil {
		return err
	}

	if len(missing) > 0 {
		return server.Errorf(exitIncomplete, "the export is incomplete, because there is no manifest for %v; search the output for "+
			"\"NO MANIFEST\" to see the reasons", missing)
	}
	return nil
}

func (e *exportJob) printManifests() (missing []core.PathID, err error) {
	manifests, missing, err := export.ToYAML(&e.config.Options, e.selected, &e.options)
	if err != nil {
		return nil, err
	}

	_, err = os.Stdout.Write(manifests)
	return missing, err
}

// readExportJob reads the definitions and the settings. It also reads definitions that are not selected, because
// they may share names and routes with the selected ones.
func readExportJob(ctx context.Context, f *flags.Values, connection cli.Connection) (*exportJob, error) {
	id, err := core.ParsePath(cmp.Or(f.Operand(), "/"), core.Root)
	if err != nil {
		return nil, server.Errorf(server.ExitFlag, "%w", err)
	}

	e := &exportJob{options: export.Settings{NamespacePerGroup: f.Export.NamespacePerGroup}}
	e.options.IngressClasses, err = parseIngressClasses(f.Export.IngressClasses)
	if err != nil {
		return nil, err
	}

	e.api, err = connection.Connect()
	if err != nil {
		return nil, err
	}

	readSecret, err := newSecretReader(ctx, f, e.api)
	if err != nil {
		return nil, err
	}
	if f.Export.HasSecretValues {
		e.options.ReadSecret = readSecret
	}

	// A directory keeps the DNS rules of earlier exports, which may concern any app.
	if id != core.Root && f.Export.Directory == "" && hasSameVersion(ctx, e.api) {
		e.relatedTo = id
	}

	e.estate, err = cli.ReadEstate(ctx, cli.Sources{OnlyJobs: true, RelatedTo: e.relatedTo}, connection)
	if err != nil {
		return nil, err
	}
	if len(e.estate.Remarks) > 0 {
		return nil, server.Errorf(exitIncomplete, "cannot read all definitions: %s", strings.Join(e.estate.Remarks, " "))
	}

	e.options.Framework = e.estate.Framework
	if err := e.readConfig(f); err != nil {
		return nil, err
	}
	return e, e.selectDefinitions(ctx, id)
}

// hasSameVersion reports whether the server has the version of this command. Another version may not know all labels that restrict
// access, so it could omit the app that protects a route.
func hasSameVersion(ctx context.Context, api *client.Client) bool {
	info, err := api.Info(ctx)
	return err == nil && info.BuildRef == version.String()
}

// readConfig sets the settings for the translation. Flags that are not set default to the server's values.
func (e *exportJob) readConfig(f *flags.Values) error {
	if e.estate.Settings == nil {
		fmt.Fprintln(os.Stderr, "warning: reading the server's Kubernetes settings requires the permission system; using the defaults")
	}

	// The files name their namespace. In the server's namespace, they would overwrite the Services of the running apps.
	mayUseKubernetes := e.estate.Settings == nil || e.estate.Settings["kubeconfig"] != nil
	if f.Export.Directory != "" && mayUseKubernetes && !f.IsSet("kubernetes_namespace") {
		return server.Errorf(server.ExitFlag, "--output_dir requires --kubernetes_namespace; choose a namespace that Stadion does not use")
	}

	if err := f.SetDefaults(flags.TranslationDefaults(e.estate.Settings)); err != nil {
		return err
	}

	var err error
	e.config, err = options.Kubernetes(f)
	e.config.EnvPrefix, _ = e.estate.Settings["env_vars_prefix"].(string)
	e.config.Secrets = assumedSecretPolicy(e.estate)
	return err
}

// parseIngressClasses parses the GROUP=CLASS pairs of --ingress_classes.
func parseIngressClasses(pairs []string) (map[string]string, error) {
	classes := make(map[string]string)
	for _, pair := range pairs {
		group, class, _ := strings.Cut(pair, "=")
		if group == "" || class == "" {
			return nil, server.Errorf(server.ExitFlag, "invalid value of --ingress_classes: expected GROUP=CLASS, got %q", pair)
		}
		classes[group] = class
	}
	return classes, nil
}

// newSecretReader returns a function that reads from the providers that the flags name. The server's API never returns
// the value of a secret, so the command needs its own access.
func newSecretReader(ctx context.Context, f *flags.Values, api *client.Client) (func(offers.SecretSource) ([]byte, error), error) {
	o, err := options.Secrets(f, zap.NewNop())
	if err != nil {
		return nil, err
	}

	providers := make(map[string]secrets.Provider)
	if o.Dir != "" {
		providers[offers.ProviderFile] = secrets.Files(o.Dir)
	}
	if o.Vault != nil {
		providers[offers.ProviderVault] = o.Vault
	}

	listStored := sync.OnceValues(func() (types.SecretList, error) { return api.Secrets(ctx) })
	return func(source offers.SecretSource) ([]byte, error) {
		stored, err := listStored()
		if err != nil {
			return nil, fmt.Errorf("list the stored secrets: %w", err)
		}

		// The file that a stored secret replaces may have an older value.
		isListed := slices.ContainsFunc(stored.Secrets, func(s types.Secret) bool { return s.Path == source.Path })
		if source.Provider == offers.ProviderStadion || (source.MayBeStored() && isListed) {
			return nil, errors.New(`the server never reveals a value from "stadion secret set"; export the manifests without values`)
		}

		provider := providers[source.Provider]
		if provider == nil {
			return nil, fmt.Errorf("the command has no access to the provider %s; set --secrets_dir or the --vault_* flags",
				source.Provider)
		}

		value, err := provider.Read(ctx, source.Path, source.Key)
		return value.Data, err
	}, nil
}

// serviceList is the response of GET /v2/services.
type serviceList struct {
	Services []struct {
		ID   core.PathID
		Name string
	}
}

// readServices returns the Services. Marathon has none.
func readServices(ctx context.Context, api *client.Client) (list serviceList, err error) {
	err = api.Get(ctx, "/v2/services", &list)
	if e, ok := errors.AsType[*core.Error](err); ok && e.Kind == core.NotFound {
		return list, nil
	}
	return list, err
}

// awaitServices is like readServices, but retries for up to 30 seconds, because a new leader needs a moment to read the
// Services from Kubernetes.
func awaitServices(ctx context.Context, api *client.Client) (serviceList, error) {
	deadline := time.Now().Add(30 * time.Second)
	pacer := polling.NewPacer()
	for {
		list, err := readServices(ctx, api)
		e, isResponse := errors.AsType[*core.Error](err)
		if !isResponse || e.Kind != core.Unavailable || time.Now().After(deadline) {
			return list, err
		}

		if !pacer.Pause(ctx, 1) {
			return list, ctx.Err()
		}
	}
}

// replaceCandidates replaces each definition that waits for promotion with its stable version, keeping the instance count.
func replaceCandidates(ctx context.Context, api *client.Client, specs []core.RunSpec) error {
	running, err := api.Deployments(ctx)
	if err != nil {
		return err
	}

	var deploying []core.PathID
	for _, d := range running {
		deploying = slices.Concat(deploying, d.AffectedApps, d.AffectedPods)
	}

	for n, spec := range specs {
		if !slices.Contains(deploying, spec.SpecID()) {
			continue
		}

		stable, err := cli.ReadStableVersion(ctx, api, spec)
		if err != nil {
			return fmt.Errorf("read the stable version of %s: %w", spec.SpecID(), err)
		}
		if stable != spec {
			fmt.Fprintf(os.Stderr, "warning: %s has not been promoted; using its stable version\n", spec.SpecID())
			specs[n] = stable.WithInstances(spec.InstanceCount())
		}
	}
	return nil
}

// selectDefinitions divides the apps, pods and jobs into those that an ID selects and all others.
func (e *exportJob) selectDefinitions(ctx context.Context, id core.PathID) error {
	specs, err := cli.FindRelated(ctx, e.api, e.relatedTo)
	if err != nil {
		return err
	}

	if err := replaceCandidates(ctx, e.api, specs); err != nil {
		return err
	}

	list, err := awaitServices(ctx, e.api)
	if err != nil {
		return err
	}
	services := make(map[core.PathID]string)
	for _, s := range list.Services {
		services[s.ID] = s.Name
	}

	add := func(s export.Item, isSelected bool) {
		if isSelected {
			e.selected = append(e.selected, s)
		} else {
			e.options.Others = append(e.options.Others, s)
		}
	}

	// Marathon has no gateways, and a user may lack the permission to list them. The manifest then names the omitted routes.
	gateways, _ := e.api.Gateways(ctx)
	servesAll := slices.ContainsFunc(gateways, func(g types.Gateway) bool { return g.ServesAll })

	portable := routing.FindPortableRoutes(specs, servesAll)
	for _, spec := range specs {
		p := portable[spec.SpecID()]
		exported := export.Item{Spec: spec, Service: services[spec.SpecID()], Dropped: p.Dropped}
		for _, route := range p.Routes {
			exported.Routes = append(exported.Routes, export.Route(route))
		}

		if p.IsRestricted && spec.SpecID().IsWithin(id) {
			fmt.Fprintf(os.Stderr, "warning: routes of %s are not exported, because an Ingress cannot restrict access or require HTTPS\n",
				spec.SpecID())
		}
		add(exported, spec.SpecID().IsWithin(id))
	}

	isSpec := slices.ContainsFunc(specs, func(spec core.RunSpec) bool { return spec.SpecID() == id })
	for _, d := range e.estate.Definitions {
		if d.Kind != assess.KindJob {
			continue
		}

		isSelected := !isSpec && related.IsJobWithin(core.JobKey(d.ID), id)
		if d.Job != nil {
			add(export.Item{Spec: related.FirstTask(d.Job), Job: d.Job}, isSelected)
		} else if isSelected {
			return server.Errorf(exitIncomplete, "cannot read the job %s: %s", d.ID, d.Invalid)
		}
	}

	if len(e.selected) == 0 {
		// Nothing is selected by both an empty group and an unknown ID. This lookup returns an error for an unknown ID.
		_, err = cli.Find(ctx, e.api, id)
	}
	return err
}
