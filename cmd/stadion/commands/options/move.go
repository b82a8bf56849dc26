package options

import (
	"context"

	"stadion/cmd/stadion/flags"
	"stadion/core"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/handlers"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes"
	"stadion/offers/kubernetes/translate"
)

// moveConfig returns the settings for the checks that a server runs before it moves an app to Kubernetes. It
// returns nil if the server has no Kubernetes engine.
func moveConfig(f *flags.Values, patches *translate.PodPatches) (*handlers.Move, error) {
	if f.Kubeconfig == "" {
		return nil, nil
	}

	cfg, err := ServerKubernetes(f)
	if err != nil {
		return nil, err
	}
	cfg.Patches = patches

	env := AssessEnvironment(f, &cfg)
	env.PolicyOf = patches.PolicyOf

	survey := cfg.NewSurvey()
	return &handlers.Move{
		Engine:       translate.EngineName,
		Environment:  env,
		IsBaseline:   survey.IsBaseline,
		IsRestricted: cfg.Restricted,
		Objects:      func(ctx context.Context, spec core.RunSpec) []inspect.Object { return survey.Objects(ctx, spec, false) },
	}, nil
}

// AssessEnvironment returns the facts for an assessment that follow from the flags alone. The functions in the result read cfg
// whenever they are called, so they see its later changes.
func AssessEnvironment(f *flags.Values, cfg *kubernetes.Config) assess.Environment {
	return assess.Environment{
		Limitations:    cfg.Limitations,
		Secrets:        cfg.Secrets,
		Network:        assess.Network{Framework: f.Mesos.Framework.Name},
		Installed:      assess.Installed{HasPodDNS: cfg.DNSService != ""},
		HasPullSecrets: len(cfg.ImagePullSecrets) > 0,
		HasFetchImage:  cfg.HelperImage != "",
	}
}
