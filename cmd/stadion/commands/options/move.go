package options

import (
	"context"

	"stadion/cmd/stadion/flags"
	"stadion/core"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/handlers"
	"stadion/offers/inspect"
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

	survey := cfg.NewSurvey()
	return &handlers.Move{
		Engine: translate.EngineName,
		Environment: assess.Environment{
			Unsupported:    cfg.Unsupported,
			Warnings:       cfg.Warnings,
			PolicyOf:       patches.PolicyOf,
			Secrets:        cfg.Secrets,
			Network:        assess.Network{Framework: f.Mesos.Framework.Name},
			Installed:      assess.Installed{HasPodDNS: cfg.DNSService != ""},
			HasPullSecrets: len(cfg.ImagePullSecrets) > 0,
			HasFetchImage:  cfg.HelperImage != "",
		},
		IsBaseline:   survey.IsBaseline,
		IsRestricted: cfg.Restricted,
		Objects:      func(ctx context.Context, spec core.RunSpec) []inspect.Object { return survey.Objects(ctx, spec, false) },
	}, nil
}
