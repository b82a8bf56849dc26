// Package envproxy decides which connections use the proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY describe.
//
// Traffic within the cluster never uses it. That covers etcd, the servers, Mesos, Kubernetes, tasks, and a Marathon that is
// taken over. An http.Transport without a Proxy function already behaves that way. A library that reads the variables by
// default gets [Never], or its own option for the same purpose.
//
// Traffic to outside services uses it, as http.DefaultTransport does. That covers webhooks, Alertmanager, the identity
// provider, Vault, Prometheus, Datadog and artifacts. The command line counts as an outside client, except on a server.
//
// TestProxyIsDecidedForEveryClient in cmd/stadion lists the files that may create a client that reads the variables.
package envproxy

import (
	"cmp"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// Never is the Proxy function for traffic within the cluster.
func Never(*http.Request) (*url.URL, error) { return nil, nil }

// Exempt makes the whole process reach the hosts directly. The host "*" matches all hosts. Call Exempt before the first
// request, because net/http reads the variables only once.
func Exempt(hosts ...string) {
	if len(hosts) == 0 {
		return
	}
	list := strings.Join(hosts, ",") + "," + cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy"))
	_ = os.Setenv("NO_PROXY", strings.TrimSuffix(list, ",")) // This fails only for a host that contains a null byte.
}
