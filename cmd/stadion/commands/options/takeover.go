package options

import (
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/takeover"
	"stadion/core/state"
	"stadion/offers"
)

// takeoverOptions returns the takeover settings of a server.
func takeoverOptions(f *flags.Values, host string) (takeover.Options, error) {
	o := f.Takeover
	o.CAFile = f.HTTP.LeaderCAs
	o.ZooKeeper = f.ZooKeeperURL
	o.Identity = takeover.Identity{
		FrameworkName: new(f.Mesos.Framework.Name),
		Role:          new(f.Machine.MesosRole),
		Principal:     new(f.Mesos.Framework.Principal),
	}
	if o.URL == "" {
		return o, nil
	}

	if f.Mesos.Master == "" {
		return o, server.Errorf(server.ExitFlag, "--takeover_from requires --master, because Marathon's tasks run on Mesos")
	}
	if err := o.Validate(); err != nil {
		return o, server.Errorf(server.ExitFlag, "--takeover_from: %w", err)
	}

	var err error
	o.Mesos, err = mesosConfig(f, host, nil)
	return o, err
}

// LaunchSettings returns the settings with which a takeover verifies that the server can launch Marathon's apps.
func LaunchSettings(f *flags.Values, cfg offers.Config, secrets server.Secrets) takeover.LaunchSettings {
	// No secret can be stored before the takeover. A key must not change the findings, because a rehearsal has none.
	if !cfg.Secrets.HasExternalProvider() {
		cfg.Secrets = nil
	}
	return takeover.LaunchSettings{Offers: cfg, User: mesosUser(f), Providers: secrets.Providers(state.New().Secret)}
}
