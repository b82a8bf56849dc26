package kubernetes

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers/kubernetes/translate"
)

// HasManagedPods reports whether the namespace has pods that a Stadion server manages. A server with an empty store would kill
// them. HasManagedPods returns an error if the cluster does not respond or rejects the first request that a server sends.
func (c *Config) HasManagedPods(ctx context.Context) (bool, error) {
	const timeout = 15 * time.Second
	api, err := c.newClient(timeout)
	if err != nil {
		return false, err
	}

	_, err = api.core.Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return false, fmt.Errorf("identify the Kubernetes cluster: %w", err)
	}

	pods, err := api.core.Pods(c.Namespace).List(ctx, metav1.ListOptions{LabelSelector: translate.LabelFramework, Limit: 1})
	if err != nil {
		return false, fmt.Errorf("list the pods in the namespace %s: %w", c.Namespace, err)
	}
	return len(pods.Items) > 0, nil
}
