package export

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// annotationKeys on a Secret without values maps each of its keys to the key that has the value in the server's Secrets, as JSON.
// The API never reveals a stored secret, so an operator copies it from there.
const annotationKeys = "stadion.io/keys"

// secretName returns the name of the exported Secret. The prefix is reserved, so no definition that Stadion still runs
// can refer to the Secret.
func (m *manifest) secretName() string { return offers.AppSecretPrefix + m.name + ".exported" }

// useOwnSecret makes the pods read the values of the file and Vault providers from the exported Secret, because the
// server deletes its own Secret together with the app. Each key is the name of a secret in the definition.
func (m *manifest) useOwnSecret() {
	if m.Secrets == nil {
		return
	}

	m.secretKeys = make(map[string]offers.SecretSource)
	keys := make(map[string]string) // by the key in the server's Secret
	for name, source := range m.Secrets.ReadSources(offers.SecretsOf(m.spec)) {
		hash := translate.ShortHash(source.String())
		if keys[hash] != "" {
			continue
		}
		keys[hash] = name
		if len(validation.IsConfigMapKey(name)) > 0 {
			keys[hash] = hash
		}
		m.secretKeys[keys[hash]] = source
	}

	serverSecret := translate.AppSecretName(m.spec.SpecID())
	pod := &m.template.Spec
	for _, ctr := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, v := range ctr.Env {
			if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil && v.ValueFrom.SecretKeyRef.Name == serverSecret {
				v.ValueFrom.SecretKeyRef.Name = m.secretName()
				v.ValueFrom.SecretKeyRef.Key = keys[v.ValueFrom.SecretKeyRef.Key]
			}
		}
	}

	for _, v := range pod.Volumes {
		if v.Secret != nil && v.Secret.SecretName == serverSecret {
			v.Secret.SecretName = m.secretName()
			for n := range v.Secret.Items {
				v.Secret.Items[n].Key = keys[v.Secret.Items[n].Key]
			}
		}
	}
}

// newSecret returns the exported Secret. If read is nil, the Secret has no keys at all, so that applying it never
// overwrites a value in the cluster.
func (m *manifest) newSecret(read func(offers.SecretSource) ([]byte, error)) (*corev1.Secret, error) {
	secret := &corev1.Secret{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: m.metadata(m.secretName())}
	if read == nil {
		secret.Annotations = map[string]string{annotationKeys: m.encodeServerKeys()}
		return secret, nil
	}

	secret.Data = make(map[string][]byte)
	for key, source := range m.secretKeys {
		value, err := read(source)
		if err != nil {
			return nil, fmt.Errorf("read the secret %s: %w", source, err)
		}
		secret.Data[key] = value
	}
	return secret, nil
}

// encodeServerKeys returns the value of annotationKeys.
func (m *manifest) encodeServerKeys() string {
	keys := make(map[string]string)
	for key, source := range m.secretKeys {
		keys[key] = translate.ShortHash(source.String())
	}

	encoded, _ := json.Marshal(keys) // Strings can always be encoded.
	return string(encoded)
}

// addSecret adds the exported Secret to the objects if the definition needs it.
func (m *manifest) addSecret() error {
	if len(m.secretKeys) == 0 {
		return nil
	}

	secret, err := m.newSecret(m.ReadSecret)
	if err != nil {
		return err
	}
	m.objects = append(m.objects, secret)

	for _, key := range slices.Sorted(maps.Keys(m.secretKeys)) {
		if m.ReadSecret == nil {
			m.reportNotExported("the value of the secret %s: it belongs in the key %s of the Secret %s", m.secretKeys[key], key,
				secret.Name)
		} else {
			m.reportNotExported("later changes of the secret %s: the Secret %s holds a copy", m.secretKeys[key], secret.Name)
		}
	}
	return nil
}

// reportReferences lists the objects and images that the pods need and that the export does not contain.
func (m *manifest) reportReferences() {
	pod := &m.template.Spec
	reportSecret := func(name string) {
		if name != translate.AppSecretName(m.spec.SpecID()) {
			m.reportNotExported("the Secret %s: it must exist in the namespace %s", name, m.namespace)
		}
	}
	reportConfigMap := func(name string) {
		m.reportNotExported("the ConfigMap %s: it must exist in the namespace %s", name, m.namespace)
	}

	for _, ref := range pod.ImagePullSecrets {
		reportSecret(ref.Name)
	}

	for _, ctr := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, v := range ctr.Env {
			if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil {
				reportSecret(v.ValueFrom.SecretKeyRef.Name)
			}
			if v.ValueFrom != nil && v.ValueFrom.ConfigMapKeyRef != nil {
				reportConfigMap(v.ValueFrom.ConfigMapKeyRef.Name)
			}
		}
		for _, source := range ctr.EnvFrom {
			if source.SecretRef != nil {
				reportSecret(source.SecretRef.Name)
			}
			if source.ConfigMapRef != nil {
				reportConfigMap(source.ConfigMapRef.Name)
			}
		}
	}

	for _, v := range pod.Volumes {
		if v.Secret != nil {
			reportSecret(v.Secret.SecretName)
		}
		if v.ConfigMap != nil {
			reportConfigMap(v.ConfigMap.Name)
		}
	}

	if pod.ServiceAccountName != "" {
		m.reportNotExported("the ServiceAccount %s: it must exist in the namespace %s", pod.ServiceAccountName, m.namespace)
	}
	if slices.ContainsFunc(pod.InitContainers, func(c corev1.Container) bool { return c.Image == m.HelperImage }) {
		m.reportNotExported("the image %s: it fetches the artifacts, so keep it in your registry", m.HelperImage)
	}
}
