package options

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"net/mail"
	"os"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/member"
	"stadion/cmd/stadion/server"
	"stadion/cmd/stadion/version"
	"stadion/core"
	"stadion/core/cafile"
	"stadion/core/textfile"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/routing"
	"stadion/offers"
	"stadion/offers/kubernetes/export"
	"stadion/offers/kubernetes/translate"
)

// Server completes the options that the flags have set: it reads files, checks combinations of flags, and adds
// the derived settings. Its errors name the invalid flag and have the exit code server.ExitFlag.
func Server(f *flags.Values, log *zap.Logger) (server.Options, error) {
	o := f.Options
	o.Log = log
	o.IsInPod = IsInChartPod(f)
	o.Metrics = metricsOptions(f)
	o.Proxy.ForwardsStreams = f.ExternalURL != ""

	serverCert, _ := certFiles(f)
	if serverCert == "" && f.HTTP.ClientCAs != "" {
		return o, server.Errorf(server.ExitFlag, "--ssl_client_ca_file requires --ssl_cert_file, "+
			"because client certificates need TLS")
	}
	o.Certificates = []string{serverCert, f.HTTP.LeaderCAs, f.EtcdTLS.Cert, f.EtcdTLS.CA}
	o.SidecarProblemsFile = installation.Layout{Root: member.Root}.Path(installation.SidecarProblemsFile)

	if err := checkBackupFlags(f); err != nil {
		return o, err
	}
	if err := completeNotifications(f, &o); err != nil {
		return o, err
	}

	var err error
	o.Access, err = accessOptions(f)
	if err != nil {
		return o, err
	}
	o.Store, err = Store(f)
	if err != nil {
		return o, err
	}
	o.Hostname, err = hostname(f)
	if err != nil {
		return o, err
	}
	o.Secrets, err = Secrets(f, log)
	if err != nil {
		return o, err
	}
	o.Machine, err = Machine(f)
	if err != nil {
		return o, err
	}

	// The Kubernetes engine and the checks before a move share these patches, so that both see the file's current
	// contents after a reload.
	patches := &translate.PodPatches{}
	o.Engines, err = Engines(f, o.Hostname, &o.Machine, patches)
	if err != nil {
		return o, err
	}

	o.RecoversFramework = f.Mesos.Recover
	o.Takeover, err = takeoverOptions(f, o.Hostname)
	if err != nil {
		return o, err
	}
	if err := chooseEngines(f, &o.Machine.Offers, o.Engines); err != nil {
		return o, err
	}
	o.Takeover.Launch = LaunchSettings(f, o.Machine.Offers, o.Secrets)
	o.IsDefaultEngineSet = isDefaultEngineSet(f)

	o.Capacity, err = server.ReadCapacityFile(f.CapacityFile, &o.Machine.Offers)
	if err != nil {
		return o, err
	}

	o.API = apiConfig(f, o.Machine)
	o.API.DryRunFuncs = make(map[core.Engine]func(context.Context, core.RunSpec) error)
	for _, e := range o.Engines {
		if e.DryRun != nil {
			o.API.DryRunFuncs[e.Name] = e.DryRun
		}
	}

	o.API.Move, err = moveConfig(f, patches)
	return o, err
}

// externalURL returns the URL of a path below --external_url, or "" if the flag is not set.
func externalURL(f *flags.Values, path string) string {
	if f.ExternalURL == "" {
		return ""
	}
	return strings.TrimRight(f.ExternalURL, "/") + path
}

// completeNotifications gives alerts the mail server and the chat webhook that the notifications of Chronos jobs use.
func completeNotifications(f *flags.Values, o *server.Options) error {
	n := &o.Notifications
	n.Cluster = f.API.ClusterName
	if _, err := mail.ParseAddress(n.MailFrom); err != nil && n.MailServer != "" {
		return server.Errorf(server.ExitFlag, "--mail_server requires a valid email address in --mail_from")
	}

	o.Alerts.HasMailServer = n.MailServer != ""
	o.Alerts.SlackURL = cmp.Or(n.SlackURL, n.MattermostURL)
	o.Alerts.LinkURL = externalURL(f, "")
	o.Alerts.AlertmanagerURLs = nil
	for _, url := range f.Alerts.AlertmanagerURLs {
		o.Alerts.AlertmanagerURLs = append(o.Alerts.AlertmanagerURLs, strings.TrimRight(url, "/"))
	}
	return nil
}

// HTTP returns the settings of the server's listeners.
func HTTP(f *flags.Values) server.HTTP {
	o := f.HTTP
	o.Cert, o.Key = certFiles(f)
	return o
}

// certFiles returns the PEM files with the server's certificate and key. Marathon's --ssl_keystore_path flag can point
// to a single PEM file that holds both.
func certFiles(f *flags.Values) (cert, key string) {
	cert = cmp.Or(f.HTTP.Cert, f.KeystorePath)
	return cert, cmp.Or(f.HTTP.Key, cert)
}

func accessOptions(f *flags.Values) (server.Access, error) {
	a := f.Access
	var err error
	a.SSO, err = ssoOptions(f)
	if err != nil {
		return a, err
	}

	noUsers := a.Credentials == "" && a.CredentialsFile == "" && a.SSO == nil
	if noUsers && a.PermissionsFile != "" {
		return a, server.Errorf(server.ExitFlag, "--http_permissions_file requires "+
			"--http_credentials_file or --http_credentials, or single sign-on with --oidc_issuer")
	}
	if f.PluginConf != "" && noUsers && f.HTTP.ClientCAs == "" {
		if conf, err := textfile.ReadBytes(f.PluginConf); err == nil && bytes.Contains(textfile.ToUTF8(conf), []byte(authPluginPackage)) {
			return a, server.Errorf(server.ExitFlag, "--plugin_conf %s configures an authentication plugin. "+
				"Stadion does not support plugins, so the API would be unprotected; "+
				"set --http_credentials_file, or remove --plugin_conf", f.PluginConf)
		}
	}
	return a, nil
}

// authPluginPackage is the Java package of the interfaces that Marathon's authentication and authorization plugins implement.
const authPluginPackage = "mesosphere.marathon.plugin.auth."

// hostname returns the host name that other machines use to reach this server.
func hostname(f *flags.Values) (string, error) {
	if f.Hostname != "" {
		return f.Hostname, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", server.Errorf(server.ExitFlag, "cannot determine the host name; set --hostname: %w", err)
	}
	return host, nil
}

// Machine returns the configuration of the scheduler, without its engines.
func Machine(f *flags.Values) (machine.Config, error) {
	c := f.Machine
	if c.Plan.PortMin > c.Plan.PortMax {
		return c, server.Errorf(server.ExitFlag, "invalid range of service ports: --local_port_min %d, --local_port_max %d",
			c.Plan.PortMin, c.Plan.PortMax)
	}

	var err error
	c.Offers.ShortWorkAgents, err = offers.ParseShortWorkAgents(f.ShortWorkAgents)
	if err != nil {
		return c, server.Errorf(server.ExitFlag, "invalid value of --short_work_agents: %w", err)
	}
	if err := c.InitialCompatVersion.UnmarshalText([]byte(f.InitialCompatVersion)); err != nil {
		return c, server.Errorf(server.ExitFlag, "invalid --initial_compat_version: %v", err)
	}
	c.Offers.Secrets, err = secretPolicy(f)
	if err != nil {
		return c, err
	}

	c.Features = map[string]bool{}
	for _, feature := range f.Features {
		if feature != flags.MaintenanceFeature {
			c.Features[feature] = true
		}
	}
	if c.Offers.Secrets != nil {
		c.Features["secrets"] = true
	}

	if c.Offers.GPUBehavior == "undefined" { // This was the default before Marathon 1.8.
		c.Offers.GPUBehavior = "unrestricted"
	}
	c.Offers.FrameworkName = f.Mesos.Framework.Name
	c.Offers.Principal = f.Mesos.Framework.Principal
	c.Offers.AcceptedRolesDefault = acceptedRolesDefault(f)
	c.Offers.MaxInstancesPerOffer = max(c.Offers.MaxInstancesPerOffer, 1)
	c.Plan.NewGroupEnforceRole = f.NewGroupEnforceRole == "top"
	c.Plan.RoutesOf = routing.DeclaredRoutes
	c.RequestedPorts = routing.RequestedPorts

	c.MaxRows = max(min(store.NestedOps(f.Store.MaxTxnOps), maxBatchRows)-reservedTxnOps, 1)
	c.MaxKillsInFlight = max(c.MaxKillsInFlight, 1)
	if f.Kubeconfig != "" {
		c.EndpointDelayMs = serviceStopDelay(f).Milliseconds()
	}
	c.Jobs.OutputURL = externalURL(f, workflows.OutputPath)
	c.Jobs.OutputCAs = readCertificates(f.HTTP.LeaderCAs)
	return c, nil
}

// maxTaskCABytes keeps the certificates well below Linux's limit for one environment variable.
const maxTaskCABytes = 32 << 10

// readCertificates returns the certificates at the start of a PEM file, up to maxTaskCABytes, without any keys that the
// file contains. It returns "" if the file cannot be read, which the listeners report.
func readCertificates(file string) string {
	rest, _ := cafile.ReadPEM(file)
	var certificates []byte
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return string(certificates)
		}
		if block.Type != "CERTIFICATE" {
			continue
		}

		encoded := pem.EncodeToMemory(block)
		if len(certificates)+len(encoded) > maxTaskCABytes {
			return string(certificates)
		}
		certificates = append(certificates, encoded...)
	}
}

// apiConfig returns the configuration of the API.
func apiConfig(f *flags.Values, m machine.Config) handlers.Config {
	c := f.API
	c.Definitions.MesosRole = m.MesosRole
	c.Definitions.MesosBridgeName = m.Offers.BridgeName
	c.Definitions.Features = m.Features
	c.Definitions.NewGroupEnforceRole = m.Plan.NewGroupEnforceRole
	c.Definitions.Engines = m.Offers.EngineNames()

	c.Plan = m.Plan
	c.Offers = m.Offers
	c.Scheduler = &m
	c.ExportKeys = export.Keys{Framework: f.Mesos.Framework.Name}
	c.Engine = m.Offers.Engines[0].Name
	c.OrphanRetention = time.Duration(m.OrphanRetentionMs) * time.Millisecond

	c.HTTPPort = f.HTTP.Port
	c.HTTPSPort = f.HTTP.TLSPort
	c.Chronos.User = mesosUser(f)
	c.Version = version.MarathonAPI
	c.BuildRef = version.String()
	c.Flags = f.WithoutSecrets()
	c.MesosUser = mesosUser(f)

	// Clients read the features from /v2/info, so it must also list the feature that a provider of secrets implies.
	if m.Features["secrets"] && !slices.Contains(f.Features, "secrets") {
		c.Flags["enable_features"] = strings.Join(append(slices.Clone(f.Features), "secrets"), ",")
	}
	return c
}

const datadogAPI = "https://api.datadoghq.com/api/v1/series"

func metricsOptions(f *flags.Values) server.Metrics {
	m := server.Metrics{Prefix: f.Metrics.Prefix, PrometheusFile: f.Metrics.PrometheusFile, Targets: map[string]metrics.Target{}}
	if f.ResetsHistograms {
		m.ResetInterval = max(f.Metrics.ResetInterval, time.Second)
	}

	for name, t := range map[string]flags.MetricsTarget{"StatsD": f.StatsD, "DataDog": f.Datadog} {
		if !t.IsEnabled {
			continue
		}
		target := metrics.Target{Address: fmt.Sprint(t.Host, ":", t.Port), Interval: max(t.Interval, time.Second)}
		if t.Protocol == "api" {
			target.APIURL = datadogAPI
			target.APIKey = t.APIKey
		}
		m.Targets[name] = target
	}
	return m
}

// maxBatchRows limits the number of rows in a batch of writes, even if etcd allows more. Larger batches would add
// little throughput and would delay small changes.
const maxBatchRows = 1024

// reservedTxnOps is the number of operations per transaction that do not count toward the row limit of a batch. One
// operation writes the sequence number. The others leave room for the rows of the batch's last event, which the state
// machine adds after it has checked the batch size.
const reservedTxnOps = 8

// ReadSecretFile reads a secret from the file that a flag names. It returns "" if the file name is empty.
func ReadSecretFile(flag, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	b, err := textfile.Read(file)
	if err != nil {
		return "", server.Errorf(server.ExitFlag, "--%s: %w", flag, err)
	}
	return strings.TrimRight(string(b), "\r\n"), nil
}

// acceptedRolesDefault returns which resources an app without acceptedResourceRoles may use. If
// --accepted_resource_roles_default_behavior is not set, the value is derived from the older
// --default_accepted_resource_roles, as in Marathon 1.9.
func acceptedRolesDefault(f *flags.Values) string {
	switch roles := strings.TrimSpace(f.DefaultAcceptedRoles); {
	case f.IsSet("accepted_resource_roles_default_behavior") || roles == "":
		return f.Machine.Offers.AcceptedRolesDefault
	case roles == "*":
		return "unreserved"
	case roles == f.Machine.MesosRole:
		return "reserved"
	}
	return "any"
}
