package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

const (
	// secretKeyRetention is how long a value stays in an app's Secret after the last launch that used it. Old values
	// must stay for a while, because pods of several versions can be starting at once, and each pod must find its keys.
	secretKeyRetention = 15 * time.Minute
	// secretRewriteInterval is the minimum time between two writes of a Secret whose content has not changed. The
	// driver does not watch Secrets, so it does not notice if a Secret is deleted. The first launch after this interval
	// therefore writes the Secret again.
	secretRewriteInterval = 10 * time.Second
)

// appSecrets stores the values that the server has read from its secret providers. It writes one Kubernetes Secret per
// app, and touches no other Secret. The app's PodTemplate owns the Secret, so Kubernetes deletes both together.
type appSecrets struct {
	mu    sync.Mutex
	byApp map[core.PathID]*appSecret
}

// appSecret holds the content of one app's Secret.
type appSecret struct {
	values map[string]launchedValue // by key; guarded by appSecrets.mu

	writeMu      sync.Mutex // held during a write; guards the following fields
	written      map[string][]byte
	writtenOwner types.UID
	writtenAt    time.Time
}

type launchedValue struct {
	data       []byte
	launchedAt time.Time
}

// add records the secret values of the launches in a call, so that writeSecret can store the values before the pods are
// created.
func (s *appSecrets) add(policy *offers.SecretPolicy, call offers.Accept, now time.Time) {
	for _, op := range call.Operations {
		if len(op.Secrets) == 0 {
			continue
		}

		s.mu.Lock()
		if s.byApp == nil {
			s.byApp = make(map[core.PathID]*appSecret)
		}
		app := op.Spec.SpecID()
		if s.byApp[app] == nil {
			s.byApp[app] = &appSecret{values: make(map[string]launchedValue)}
		}
		for name, source := range policy.ReadSources(offers.SecretsOf(op.Spec)) {
			s.byApp[app].values[translate.ShortHash(source.String())] = launchedValue{op.Secrets[name], now}
		}
		s.mu.Unlock()
	}
}

// writeSecret creates or replaces the Secret of a pod's app. It does nothing if the app has no values.
func (o *appObjects) writeSecret(ctx context.Context, p *corev1.Pod, owner metav1.OwnerReference) error {
	app := core.PathID(p.Annotations[translate.AnnotationApp])
	o.secrets.mu.Lock()
	s := o.secrets.byApp[app]
	o.secrets.mu.Unlock()
	if s == nil {
		return nil
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	data := make(map[string][]byte)
	o.secrets.mu.Lock()
	for key, value := range s.values {
		data[key] = value.data
	}
	o.secrets.mu.Unlock()
	if len(data) == 0 {
		return nil
	}

	isRecentlyWritten := s.writtenOwner == owner.UID && time.Since(s.writtenAt) < secretRewriteInterval
	if isRecentlyWritten && maps.EqualFunc(data, s.written, bytes.Equal) {
		return nil
	}

	s.written = nil // the outcome of a failed request is unknown
	if err := o.putSecret(ctx, app, translate.AppSecretName(app), data, owner); err != nil {
		return err
	}

	s.written = data
	s.writtenOwner = owner.UID
	s.writtenAt = time.Now()
	return nil
}

// putSecret creates a Secret of an app, or replaces its data and its owner.
func (o *appObjects) putSecret(ctx context.Context, app core.PathID, name string, data map[string][]byte,
	owner metav1.OwnerReference) error {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name, OwnerReferences: []metav1.OwnerReference{owner}}, Data: data}
	secret.Labels, secret.Annotations = o.d.appMetadata(app, 0)
	maps.Copy(secret.Labels, translate.RecommendedLabels(app))

	_, err := o.d.api.core.Secrets(o.d.cfg.Namespace).Create(ctx, secret, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		steps := []jsonPatchStep{{"add", "/data", data}, {"add", "/metadata/ownerReferences", secret.OwnerReferences}}
		for key, value := range translate.RecommendedLabels(app) {
			steps = append(steps, jsonPatchStep{"add", "/metadata/labels/" + strings.ReplaceAll(key, "/", "~1"), value})
		}
		_, err = o.patchOwnSecret(ctx, app, name, steps...)
	}
	if err != nil {
		return fmt.Errorf("write the Secret %s: %w", name, err)
	}
	return nil
}

// jsonPatchStep is one operation of a JSON patch (RFC 6902).
type jsonPatchStep struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// patchOwnSecret applies the steps to a Secret of an app and returns its UID. The API server checks the labels in the
// same request, so a Secret that another owner has created under that name is never changed.
func (o *appObjects) patchOwnSecret(ctx context.Context, app core.PathID, name string, steps ...jsonPatchStep) (types.UID, error) {
	labels, _ := o.d.appMetadata(app, 0)
	var patch []jsonPatchStep
	for key, value := range labels {
		patch = append(patch, jsonPatchStep{"test", "/metadata/labels/" + strings.ReplaceAll(key, "/", "~1"), value})
	}
	body, err := json.Marshal(append(patch, steps...))
	if err != nil {
		return "", err
	}

	secrets := o.d.api.core.Secrets(o.d.cfg.Namespace)
	secret, err := secrets.Patch(ctx, name, types.JSONPatchType, body, metav1.PatchOptions{})
	var status *apierrors.StatusError
	if errors.As(err, &status) && apierrors.IsInvalid(err) && !hasInvalidFields(status) {
		return "", errNameTaken("Secret", name)
	}
	if err != nil {
		return "", err
	}
	return secret.UID, nil
}

// hasInvalidFields tells the rejection of an object's fields from the failed test of a patch, which has the same status.
func hasInvalidFields(err *apierrors.StatusError) bool {
	details := err.ErrStatus.Details
	return details != nil && slices.ContainsFunc(details.Causes, func(c metav1.StatusCause) bool { return c.Field != "" })
}

// sweepSecrets removes the values that no recent launch has used from memory. It also deletes the Secret of an app that
// no longer uses a provider. The keys of the specs map are the hashes of the specs' IDs.
func (o *appObjects) sweepSecrets(ctx context.Context, specs map[string]core.RunSpec, now time.Time) {
	var obsolete []core.PathID
	o.secrets.mu.Lock()
	for app, s := range o.secrets.byApp {
		maps.DeleteFunc(s.values, func(_ string, v launchedValue) bool { return now.Sub(v.launchedAt) >= secretKeyRetention })
		if len(s.values) > 0 {
			continue
		}

		spec := specs[translate.ShortHash(string(app))]
		if spec != nil && len(maps.Collect(o.d.cfg.Secrets.ReadSources(offers.SecretsOf(spec)))) > 0 {
			// Replace the entry, so that the copy of the last written values is dropped from memory too.
			o.secrets.byApp[app] = &appSecret{values: make(map[string]launchedValue)}
			continue
		}

		delete(o.secrets.byApp, app)
		if spec != nil { // otherwise, Kubernetes deletes the Secret together with its owner
			obsolete = append(obsolete, app)
		}
	}
	o.secrets.mu.Unlock()

	for _, app := range obsolete {
		if err := o.deleteOwnSecret(ctx, app, translate.AppSecretName(app)); !apierrors.IsNotFound(err) {
			o.logWriteError("secret", translate.AppSecretName(app), err)
		}
	}
}

// deleteOwnSecret deletes a Secret of an app, unless another owner has created it.
func (o *appObjects) deleteOwnSecret(ctx context.Context, app core.PathID, name string) error {
	uid, err := o.patchOwnSecret(ctx, app, name)
	if err != nil {
		return err
	}

	options := metav1.NewPreconditionDeleteOptions(string(uid))
	return o.d.api.core.Secrets(o.d.cfg.Namespace).Delete(ctx, name, *options)
}
