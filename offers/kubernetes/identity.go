package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers/kubernetes/translate"
)

// FrameworkID returns the stored framework ID if it belongs to this cluster, and otherwise the ID that a new framework would get.
func (c *Config) FrameworkID(ctx context.Context, stored string) (string, error) {
	api, err := c.newClient(renewInterval)
	if err != nil {
		return "", err
	}
	return frameworkID(ctx, api, c.Namespace, stored)
}

// frameworkID implements Config.FrameworkID. A framework ID starts with the UID of its cluster's kube-system namespace.
func frameworkID(ctx context.Context, api *clientset, namespace, stored string) (string, error) {
	system, err := api.core.Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("identify the Kubernetes cluster: %w", err)
	}

	prefix := string(system.UID) + "."
	if strings.HasPrefix(stored, prefix) {
		return stored, nil
	}
	return prefix + translate.ShortHash(namespace), nil
}

// identifyCluster verifies that the stored framework ID belongs to this cluster, unless the operator has confirmed a move. It also
// generates an ID if none is stored, and creates the namespace for the apps.
func (d *Driver) identifyCluster(ctx context.Context) error {
	id, err := frameworkID(ctx, d.api, d.cfg.Namespace, d.framework)
	if err != nil {
		return err
	}

	mayChange := d.framework == "" || d.cfg.Recover || d.cfg.Gate.AcceptsFramework(id)
	if id != d.framework && !mayChange {
		return fmt.Errorf("the stored framework %s belongs to a different cluster (in this cluster, it would have the ID %s); "+
			"connect to the original cluster, or pass --recover_framework to register a new framework here", d.framework, id)
	}
	d.framework = id

	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name:   d.cfg.Namespace,
		Labels: map[string]string{"pod-security.kubernetes.io/enforce": d.cfg.SecurityLevel()},
	}}
	_, err = d.api.core.Namespaces().Create(ctx, namespace, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) && !apierrors.IsForbidden(err) {
		return fmt.Errorf("create namespace %s: %w", d.cfg.Namespace, err)
	}
	return nil
}

// SecurityLevel returns the Pod Security level of a namespace that the driver creates. It is "privileged" by default, because
// the other levels reject host ports and host networking.
func (c *Config) SecurityLevel() string {
	if c.Restricted {
		return "restricted"
	}
	return "privileged"
}

// CleanupCommand returns a shell command that deletes the driver's objects in a namespace. kubectl starts each call of that
// program.
func CleanupCommand(kubectl, namespace string) string {
	const kinds = "pods,podtemplates,services,endpointslices,poddisruptionbudgets,secrets,persistentvolumeclaims"
	remove := fmt.Sprintf("%s -n %s delete", kubectl, namespace)
	return fmt.Sprintf("%[1]s %s -l %s && %[1]s lease %[4]s", remove, kinds, translate.LabelFramework, leaseName)
}

// notNowPattern matches the rejections by quotas, webhooks and admission policies, which have no status code of their own.
var notNowPattern = regexp.MustCompile(`quota: |denied (the )?request`)

// isTransient reports whether an error may disappear on a retry, without a restart of the server.
func isTransient(err error) bool {
	var status apierrors.APIStatus
	var netErr net.Error
	if errors.As(err, &status) {
		return isRetryable(err) || apierrors.IsUnauthorized(err) || notNowPattern.MatchString(err.Error())
	}
	return errors.As(err, &netErr)
}
