package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// InstallationSecret is the Secret in which the pods of the Helm chart keep their credentials.
type InstallationSecret struct {
	api             *clientset
	namespace, name string
}

// NewInstallationSecret returns a Secret that is accessed with the service account of this process's pod. It sends no request.
func NewInstallationSecret(namespace, name string) (*InstallationSecret, error) {
	cfg := DefaultConfig()
	cfg.Kubeconfig = InCluster

	api, err := cfg.newClient(surveyTimeout)
	if err != nil {
		return nil, err
	}
	return &InstallationSecret{api: api, namespace: namespace, name: name}, nil
}

// Read returns the data of the Secret, and whether the Secret exists.
func (s *InstallationSecret) Read(ctx context.Context) (data map[string][]byte, exists bool, err error) {
	secret, err := s.api.core.Secrets(s.namespace).Get(ctx, s.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the Secret %s: %w", s.name, err)
	}
	return secret.Data, true, nil
}

// Create creates the Secret unless it exists. The Secret is immutable. It has neither an owner nor the labels of the release, so
// that Helm and Argo CD do not delete it.
func (s *InstallationSecret) Create(ctx context.Context, data map[string][]byte) error {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: s.name}, Immutable: new(true), Data: data}

	_, err := s.api.core.Secrets(s.namespace).Create(ctx, secret, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create the Secret %s: %w", s.name, err)
	}
	return nil
}
