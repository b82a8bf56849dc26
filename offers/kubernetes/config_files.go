package kubernetes

// This file keeps the configuration files of a pod out of its annotations, which log collectors copy into every record. Each pod gets
// a Secret of its own, so the files cannot belong to another version, and Kubernetes deletes them together with the pod.

import (
	"context"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// fileSecretName returns the name of the Secret with the files of a pod. No definition may refer to a name with its prefix.
func fileSecretName(pod string) string { return offers.AppSecretPrefix + pod + ".files" }

// storeConfigFiles moves the configuration files of p, the pod of a pending creation, to a Secret. It reports whether it has done so.
func (w *writer) storeConfigFiles(ctx context.Context, pending *creation, p *corev1.Pod) (bool, error) {
	files := translate.ConfigFiles(&p.ObjectMeta, &p.Spec)
	if len(files) == 0 {
		return false, nil
	}

	// The permission to write Secrets is optional, and an app that cannot start does more harm than its annotations.
	err := w.writeFileSecret(ctx, pending, files, p.OwnerReferences[0])
	if err != nil && (apierrors.IsForbidden(err) || isPolicyFailure(err)) {
		w.d.cfg.Log.Warn("cannot store the configuration files of a pod in a Secret; using its annotations",
			zap.String("pod", p.Name), zap.Error(err))
		return false, nil
	}
	if err != nil {
		return false, err
	}

	translate.MoveConfigFiles(&p.ObjectMeta, &p.Spec, func(items []corev1.KeyToPath) corev1.VolumeSource {
		return corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: fileSecretName(p.Name), Items: items}}
	})
	return true, nil
}

// writeFileSecret writes the Secret with the files of a pending pod. The Secret must exist before the pod does, so it has the pod's
// owner at first.
func (w *writer) writeFileSecret(ctx context.Context, pending *creation, files map[string]string, owner metav1.OwnerReference) error {
	// A retry of the pod must not create the Secret again, because a full quota would reject it although it exists. If the owner has
	// changed, however, Kubernetes may have deleted the Secret together with the previous one.
	if pending.filesOwner != "" && pending.filesOwner == owner.UID {
		return nil
	}

	data := map[string][]byte{}
	for key, content := range files {
		data[key] = []byte(content)
	}

	pending.mayHaveFileSecret = true
	err := w.d.writeAsLeader(ctx, func(ctx context.Context) error {
		return w.d.objects.putSecret(ctx, core.PathID(pending.app.Value()), fileSecretName(pending.name), data, owner)
	})
	if err == nil {
		pending.filesOwner = owner.UID
	}
	return err
}

// handOverConfigFiles queues the write that makes a new pod the owner of its files. If the leader fails first, the Secret stays until
// its first owner is deleted, which is normally when the app is removed.
func (w *writer) handOverConfigFiles(p *corev1.Pod) {
	app, name := core.PathID(p.Annotations[translate.AnnotationApp]), fileSecretName(p.Name)
	owners := []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: p.Name, UID: p.UID}}
	w.enqueue("hand over secret "+name, func(ctx context.Context) error {
		_, err := w.d.objects.patchOwnSecret(ctx, app, name, jsonPatchStep{"add", "/metadata/ownerReferences", owners})
		return ignorePermanent(err)
	})
}

// discardConfigFiles queues the deletion of the files of a pod that is no longer going to be created. The argument may be nil.
func (w *writer) discardConfigFiles(pending *creation) {
	if pending == nil || !pending.mayHaveFileSecret {
		return
	}

	app, name := pending.app.Value(), fileSecretName(pending.name)
	w.enqueue("delete secret "+name, func(ctx context.Context) error {
		return w.d.writeAsLeader(ctx, func(ctx context.Context) error {
			return ignorePermanent(w.d.objects.deleteOwnSecret(ctx, core.PathID(app), name))
		})
	})
}

// ignorePermanent returns nil if a Secret is missing or may not be written, because a retry would not help.
func ignorePermanent(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil
	}
	return err
}
