package kubernetes

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

func newSubscribedDriver(t *testing.T) *realDriver {
	d := newRealDriver(t, func(c *Config) { c.Secrets = fileSecrets })
	next(d, "the subscription", matchAny[offers.Subscribed])
	return d
}

func TestRealSecretOfAnotherOwnerIsKept(t *testing.T) {
	t.Parallel()
	d := newSubscribedDriver(t)
	spec := appWithSecretSource(t, "db")
	secrets := d.api.core.Secrets(d.cfg.Namespace)
	foreign := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: translate.AppSecretName(spec.SpecID())}, StringData: map[string]string{"a": "theirs"}}
	if _, err := secrets.Create(t.Context(), foreign, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	objects := newAppObjects(d.Driver)
	launch := offers.Operation{Spec: spec, Secrets: offers.SecretValues{"s": []byte("ours")}}
	objects.secrets.add(fileSecrets, offers.Accept{Operations: []offers.Operation{launch}}, time.Now())
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{translate.AnnotationApp: string(spec.SpecID())}}}
	err := objects.writeSecret(t.Context(), pod, metav1.OwnerReference{APIVersion: "v1", Kind: "PodTemplate", Name: "owner", UID: "1"})
	if err == nil || !strings.Contains(err.Error(), "did not create it") {
		t.Errorf("writeSecret() = %v, want an error that the name is taken", err)
	}
	specs := map[string]core.RunSpec{translate.ShortHash(string(spec.SpecID())): appWithSecretSource(t, "kubernetes:db/key")}
	objects.sweepSecrets(t.Context(), specs, time.Now().Add(secretKeyRetention))
	got, err := secrets.Get(t.Context(), foreign.Name, metav1.GetOptions{})
	if err != nil || len(got.Data) != 1 || string(got.Data["a"]) != "theirs" {
		t.Errorf("the other owner's Secret after a launch and a sweep = %v, %v, want it unchanged", got, err)
	}
}

func TestRealClaimInUseIsKept(t *testing.T) {
	t.Parallel()
	d := newSubscribedDriver(t)
	claim := d.newClaim(&offers.Resource{Value: 1, Disk: &offers.DiskInfo{PersistenceID: "db#data#1"}}, "{}")
	if _, err := d.writer.claims().Create(t.Context(), claim, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	pods := d.api.core.Pods(d.cfg.Namespace)
	rescue := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "rescue"}, Spec: corev1.PodSpec{SchedulerName: "none",
		Containers: []corev1.Container{{Name: "shell", Image: "busybox"}},
		Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name}}}}}}
	d.createForeignPod(rescue)
	tryDeletion := func() bool {
		d.writer.deleteClaim(claim.Name)
		if err := d.writer.flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := d.writer.claims().Get(t.Context(), claim.Name, metav1.GetOptions{})
		return apierrors.IsNotFound(err) || got.DeletionTimestamp != nil
	}
	if tryDeletion() {
		t.Fatal("the claim was deleted while a pod used it")
	}
	if err := pods.Delete(t.Context(), rescue.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	if !tryDeletion() {
		t.Error("the claim was kept although no pod uses it")
	}
}

func TestRealEventOfWaitingApp(t *testing.T) {
	t.Parallel()
	d := newSubscribedDriver(t)
	d.ReportWaiting("/shop/web", "No node has 64 CPUs.")
	if err := d.writer.flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	events, err := d.api.core.Events(d.cfg.Namespace).List(t.Context(), metav1.ListOptions{FieldSelector: "reason=Waiting"})
	if err != nil || len(events.Items) != 1 || events.Items[0].Message != "/shop/web: No node has 64 CPUs." {
		t.Errorf("Events = %v, %v, want one with the app and the reason", events, err)
	}
}
