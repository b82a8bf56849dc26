package kubernetes

import (
	"net/http"

	typedauthorizationv1 "k8s.io/client-go/kubernetes/typed/authorization/v1"
	typedcoordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	typeddiscoveryv1 "k8s.io/client-go/kubernetes/typed/discovery/v1"
	typedpolicyv1 "k8s.io/client-go/kubernetes/typed/policy/v1"
	"k8s.io/client-go/rest"
)

// clientset has the clients of the API groups that Stadion calls. The clientset of client-go would add the clients of
// about fifty other groups to the build.
type clientset struct {
	authorization *typedauthorizationv1.AuthorizationV1Client
	coordination  *typedcoordinationv1.CoordinationV1Client
	core          *typedcorev1.CoreV1Client
	discovery     *typeddiscoveryv1.DiscoveryV1Client
	policy        *typedpolicyv1.PolicyV1Client
}

func newClientset(config *rest.Config) (*clientset, error) {
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	return newClientsetWith(config, client)
}

// newClientsetWith returns clients that share an HTTP client.
func newClientsetWith(config *rest.Config, client *http.Client) (*clientset, error) {
	var c clientset
	var err error

	c.authorization, err = typedauthorizationv1.NewForConfigAndClient(config, client)
	if err != nil {
		return nil, err
	}
	c.coordination, err = typedcoordinationv1.NewForConfigAndClient(config, client)
	if err != nil {
		return nil, err
	}
	c.core, err = typedcorev1.NewForConfigAndClient(config, client)
	if err != nil {
		return nil, err
	}
	c.discovery, err = typeddiscoveryv1.NewForConfigAndClient(config, client)
	if err != nil {
		return nil, err
	}
	c.policy, err = typedpolicyv1.NewForConfigAndClient(config, client)
	if err != nil {
		return nil, err
	}

	return &c, nil
}
