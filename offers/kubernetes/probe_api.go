package kubernetes

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Prober returns a function that fails unless the API server accepts the first request that a leader on this machine would
// send. The function changes nothing, so a standby can call it. It is not safe for concurrent use.
func (c Config) Prober() func(context.Context) error {
	var api *kubernetes.Clientset
	return func(ctx context.Context) error {
		if api == nil {
			config, err := c.restConfig()
			if err != nil {
				return err
			}
			api, err = kubernetes.NewForConfig(config)
			if err != nil {
				return fmt.Errorf("create Kubernetes client: %w", err)
			}
		}
		_, err := api.CoreV1().Namespaces().Get(c.withLogger(ctx), metav1.NamespaceSystem, metav1.GetOptions{})
		if apierrors.IsUnauthorized(err) {
			api = nil // A new leader would read the credentials again.
		}
		return err
	}
}
