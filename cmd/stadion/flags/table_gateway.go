package flags

import "slices"

// Gateway describes stadion gateway.
var Gateway = Command{Name: "gateway", Summary: "Serve DNS and route traffic to apps",
	Groups: []Group{gatewayAPIFlags, gatewayRoutingFlags, gatewayProxyFlags, gatewayTraefikFlags, gatewayDNSFlags,
		gatewayProcessFlags}}

// GatewayCheck describes stadion gateway check. It accepts all flags of stadion gateway, so that users can reuse a
// gateway's command line.
var GatewayCheck = Command{Name: "gateway check", Operand: "[FILE...]",
	Summary: "Report routing labels that do not work",
	Groups: []Group{gatewayAPIFlags, gatewayRoutingFlags, gatewayTraefikFlags, {Name: "Report", Flags: slices.Concat(
		[]Flag{String("output", "table", "Format of the report: table or json").Keyword().OneOf("table", "json")},
		ignoreAll("This flag applies only to a running gateway", gatewayProxyFlags, gatewayDNSFlags,
			gatewayProcessFlags),
	)}}}

func ignoreAll(reason string, groups ...Group) []Flag {
	var ignored []Flag
	for _, group := range groups {
		for _, f := range group.Flags {
			f.Help = reason
			ignored = append(ignored, f.Ignored())
		}
	}
	return ignored
}

var gatewayAPIFlags = Group{Name: "API", Flags: []Flag{
	String("marathon", "http://127.0.0.1:8080", "Name of --server in marathon-lb").
		Repeatable().Secret(),
	String("marathon_auth_credential_file", "", "File that contains user:password for the API"),
	String("auth_credentials", "", "Credentials for the API, as user:password").Secret(),
	String("auth_token_file", "", "File that contains an API token. It can be replaced without a restart"),
	String("marathon_ca_cert", "", "Name of --ca-file in marathon-lb"),
}}

var gatewayRoutingFlags = Group{Name: "Routing", Flags: []Flag{
	String("group", "", "Comma-separated values of HAPROXY_GROUP to serve, or * for all apps. A gateway requires "+
		"this flag, and a check examines each group separately without it").Repeatable(),
	Bool("strict_mode", false, "Serve only the ports that HAPROXY_n_ENABLED enables"),
	Bool("traefik", false, "Read the labels of Traefik 1"),
	String("domain", "", "Domain below which apps without a rule get a host, such as web-shop.DOMAIN for /shop/web"),
	String("hosts", "", "Hosts that only the apps below a path may use, such as /team=*.team.example. The flag can "+
		"be repeated").Repeatable(),
	String("vip_network", "", "Network from which VIP names get their addresses, such as 11.0.0.0/8. Without it, "+
		"the proxy serves no VIPs"),
	String("unroutable_networks", "", "Comma-separated container networks that this gateway's clients cannot reach. "+
		"Tasks in them are reached through their host ports").Repeatable(),
	String("cert_dir", "/etc/ssl", "Directory in which HAPROXY_n_SSL_CERT may name certificates"),
}}

var gatewayProxyFlags = Group{Name: "Proxy", Flags: []Flag{
	String("hostname", "", "Name of this machine in the gateway's ID and in the URLs of service ports (default: the system's)"),
	String("http", ":80", "Address for HTTP. An empty address disables this or any other listener"),
	String("https", ":443", "Address for HTTPS"),
	String("appid", ":9091", "Address for requests that select an app with the header X-Marathon-App-Id"),
	Bool("service_ports", true, "Listen on the service ports of the apps"),
	String("reserved_ports", "", "Comma-separated ports or ranges, such as 22,31000-32000, that no service port or VIP may use").
		Repeatable(),
	String("ssl_certs", "", "Comma-separated PEM files, or directories of them, with certificates and their keys "+
		"(default: a self-signed certificate)").Repeatable(),
	String("trusted_proxies", "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,127.0.0.0/8,fc00::/7,::1/128",
		"Comma-separated networks from which X-Forwarded headers and the PROXY protocol are accepted").Repeatable(),
	Bool("accept_proxy", false, "Require a PROXY protocol header on the HTTP and HTTPS ports"),
	Seconds("response_timeout", 60, "Seconds for which an app may send nothing before the request fails with 504"),
	Seconds("drain_timeout", 30, "Seconds after SIGTERM at which the remaining connections are closed"),
	Int("max_connections", 50000, "Maximum number of client connections"),
	String("access_log", "", "File to which the JSON access log is appended, or - for standard output"),
	Bool("sse", false, "The gateway always follows the event stream").Ignored(),
	Bool("haproxy_map", false, "The gateway does not generate an HAProxy configuration").Ignored(),
	Bool("health_check", false, "The gateway always uses the results of health checks").Ignored(),
}}

var gatewayTraefikFlags = Group{Name: "Traefik 3", Flags: []Flag{
	String("traefik_provider", "", "Address at which Traefik's HTTP provider reads the routes, such as "+
		"127.0.0.1:9092. It turns --http and --https off unless they are set"),
	String("traefik_entrypoints", "http=web,https=websecure",
		"Traefik's entry points for the shared ports and for service ports, such as http=web,10001=pg,10002/udp=dns"),
}}

var gatewayDNSFlags = Group{Name: "DNS", Flags: []Flag{
	String("dns", ":53", "Address for DNS over UDP and TCP"),
	String("dns_http", ":8123", "Address for the HTTP API of Mesos-DNS"),
	String("dns_domain", "mesos", "Domain of the Mesos-DNS names, like the setting domain of Mesos-DNS"),
	Seconds("dns_ttl", 5, "Seconds for which clients may cache the gateway's records"),
	String("resolvers", "", "Comma-separated DNS servers for all other names (default: those in /etc/resolv.conf, "+
		"without the gateway itself)").Repeatable(),
	String("mesos_dns", "", "Comma-separated Mesos-DNS servers for the names of other frameworks").Repeatable(),
	String("consul", "", "URL of a Consul agent in which to register the tasks that run on Kubernetes, in place of "+
		"Registrator. The variable CONSUL_HTTP_TOKEN can hold an ACL token").Secret(),
	Bool("in_cluster", false, "Serve only DNS and the admin port, for the pods of a Kubernetes cluster"),
}}

var gatewayProcessFlags = Group{Name: "Process", Flags: []Flag{
	String("admin", ":9090", "Address for the status page, the metrics and the endpoints of marathon-lb"),
	String("state_dir", "/var/lib/stadion/gateway",
		"Directory for the state that the gateway serves if the API is down at startup, or empty to save nothing"),
	String("logging_level", "info", "Log level: debug, info, warn or error"),
}}

// devGatewayFlags configures the listeners of the gateway in stadion dev. Each flag is named after the corresponding
// flag of stadion gateway, with the prefix "gateway_".
var devGatewayFlags = Group{Name: "Gateway", Flags: []Flag{
	String("gateway_http", "127.0.0.1:8090",
		"Address at which apps are served as http://NAME.localhost. An empty address disables a listener"),
	String("gateway_dns", "127.0.0.1:8053", "Address of the DNS server for names such as NAME.marathon.mesos"),
	String("gateway_https", "", "Address at which apps are served with a self-signed certificate"),
	String("gateway_admin", "", "Address of the gateway's status page and metrics"),
	Bool("gateway_service_ports", false, "Listen on the service ports of the apps, on all addresses of this machine"),
}}
