package kubernetes

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Prober returns a function that fails unless the API server accepts the first request that a leader on this machine would
// send. The function changes nothing, so a standby can call it. It is not safe for concurrent use.
func (c Config) Prober() func(context.Context) error {
	var api *clientset
	return func(ctx context.Context) error {
		if api == nil {
			client, err := c.newClient(0)
			if err != nil {
				return err
			}
			api = client
		}

		_, err := api.core.Namespaces().Get(c.WithLogger(ctx), metav1.NamespaceSystem, metav1.GetOptions{})
		return err
	}
}
