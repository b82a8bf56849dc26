package kubernetes

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers/kubernetes/translate"
)

// RemoveFinalizers removes Stadion's finalizer from the pods of a namespace, so that they can be deleted without a server. The
// pods keep running. It uses the service account of this process's pod.
func RemoveFinalizers(ctx context.Context, namespace string) error {
	cfg := DefaultConfig()
	cfg.Kubeconfig = InCluster
	api, err := cfg.newClient(surveyTimeout)
	if err != nil {
		return err
	}

	const pageSize = 500
	options := metav1.ListOptions{Limit: pageSize}
	for {
		page, err := api.core.Pods(namespace).List(ctx, options)
		if apierrors.IsForbidden(err) {
			return nil // The Role has been deleted with the namespace.
		}
		if err != nil {
			return fmt.Errorf("list the pods in %s: %w", namespace, err)
		}

		for _, p := range page.Items {
			if !slices.Contains(p.Finalizers, translate.Finalizer) {
				continue
			}
			if err := api.removeFinalizer(ctx, namespace, p.Name); err != nil {
				return fmt.Errorf("remove the finalizer of pod %s: %w", p.Name, err)
			}
		}

		if page.Continue == "" {
			return nil
		}
		options.Continue = page.Continue
	}
}
