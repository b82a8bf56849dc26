package portability

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"stadion/cmd/stadion/cli"
	"stadion/cmd/stadion/commands/options"
	"stadion/cmd/stadion/commands/replace"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/core"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/kubernetes"
)

// RunAssess implements stadion assess.
func RunAssess(ctx context.Context, f *flags.Values, connection cli.Connection) error {
	sources := cli.Sources{Variables: f.Assess.Variables, VariableFiles: f.Assess.VariableFiles}
	for _, name := range f.Operands() {
		sources.Names = append(sources.Names, replace.WithLocalPassword(ctx, name))
	}

	estate, err := cli.ReadEstate(ctx, sources, connection)
	if err != nil {
		return err
	}

	if err := f.SetDefaults(assessDefaults(estate)); err != nil {
		return err
	}

	cfg, err := options.Kubernetes(f)
	if err != nil {
		return err
	}
	cfg.Kubeconfig = f.Kubeconfig
	if err := cfg.Validate(); err != nil {
		return server.Errorf(server.ExitFlag, "invalid value of --kubeconfig or a related flag: %w", err)
	}

	cfg.Secrets = assumedSecretPolicy(estate)
	env := options.AssessEnvironment(f, &cfg)
	env.Remarks = estate.Remarks
	env.LacksPullSecrets = cfg.Kubeconfig != "" && !env.HasPullSecrets
	env.HasGateway, env.IsRouted = f.Assess.HasGateway, f.Assess.IsRouted

	// The translation to Kubernetes rejects a definition if it needs a server flag that is not set, such as the default
	// image. The user may not have a server yet, so assume that these flags will be set and use placeholders. The
	// assessment still reports each definition that depends on one of the flags.
	const placeholder = "not-configured"
	cfg.DefaultImage = cmp.Or(cfg.DefaultImage, placeholder)
	cfg.HelperImage = cmp.Or(cfg.HelperImage, placeholder)
	if !env.HasPullSecrets {
		cfg.ImagePullSecrets = []string{placeholder}
	}

	if cfg.Kubeconfig != "" {
		if err := surveyCluster(ctx, cfg, f.Assess.ClusterDNS, env.HasPullSecrets, estate.Definitions, &env); err != nil {
			return err
		}
	}

	return writeAssessment(f, assess.Assess(estate.Definitions, env))
}

// assessDefaults returns defaults for the flags of stadion assess. It takes them from the settings of the running
// server that is being assessed.
func assessDefaults(estate *cli.Estate) map[string]string {
	defaults := flags.TranslationDefaults(estate.Settings)
	if estate.Framework != "" {
		defaults["framework_name"] = estate.Framework
	}
	return defaults
}

// assumedSecretPolicy returns a policy that allows all secret providers. The default provider, which serves the secrets
// that name no provider, is the --secrets_provider of the assessed server. If that flag is not set, it is Kubernetes.
func assumedSecretPolicy(estate *cli.Estate) *offers.SecretPolicy {
	p := &offers.SecretPolicy{
		Providers: []string{offers.ProviderStadion, offers.ProviderFile, offers.ProviderVault, offers.ProviderKubernetes},
		Default:   offers.ProviderKubernetes,
	}
	if provider, _ := estate.Settings["secrets_provider"].(string); slices.Contains(p.Providers, provider) {
		p.Default = provider
	}
	return p
}

// surveyCluster queries the Kubernetes cluster. It adds the cluster's nodes and DNS zones to env. To each definition,
// it adds the Kubernetes objects that the definition needs and any error from a dry run.
func surveyCluster(ctx context.Context, cfg kubernetes.Config, dnsAddress string, withPullSecrets bool,
	definitions []assess.Definition, env *assess.Environment) (err error) {
	survey := cfg.NewSurvey()
	dryRun := cfg.DryRunner()

	env.Nodes, err = survey.Nodes(ctx)
	if err != nil {
		return server.Errorf(server.ExitStoreUnreachable, "%w; check --kubeconfig", err)
	}
	env.HasNodes = true
	env.PolicyOf = cfg.Patches.PolicyOf

	names := assess.NamesByZone(definitions, env.Framework)
	env.Zones = survey.Zones(ctx, names, dnsAddress)
	if len(env.Zones) < len(names) {
		env.Remarks = append(env.Remarks, "The cluster's DNS was not checked, because it is unreachable and its "+
			"configuration cannot be read. Set --cluster_dns to its address.")
	}

	if err := survey.CanDryRun(ctx); err != nil {
		dryRun = func(context.Context, core.RunSpec) error { return nil }
		env.Remarks = append(env.Remarks, fmt.Sprintf("Quotas and policies were not checked: %v.", err))
	}
	env.IsBaseline = survey.IsBaseline(ctx)

	for n := range definitions {
		d := &definitions[n]
		for _, spec := range d.Specs {
			d.Objects = append(d.Objects, survey.Objects(ctx, spec, withPullSecrets)...)
			if len(cfg.Unsupported(spec)) > 0 {
				continue
			}

			if err := dryRun(ctx, spec); err != nil {
				d.Rejection = err.Error()
			}
		}
	}

	return ctx.Err()
}

func writeAssessment(f *flags.Values, a *types.Assessment) error {
	switch f.OutputFormat {
	case "html":
		return assess.WriteHTML(os.Stdout, a, time.Now())
	case "json":
		encoder := json.NewEncoder(os.Stdout)
		encoder.SetIndent("", "  ")
		return encoder.Encode(a)
	}

	return assess.WriteText(os.Stdout, a, f.Assess.PrintsNotes)
}
