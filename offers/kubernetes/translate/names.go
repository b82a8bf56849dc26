package translate

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/offers"
)

// Labels and annotations of the objects that the driver creates. Label values are limited to 63 characters, so labels
// hold hashes of long names and annotations hold the full names.
const (
	LabelFramework = "stadion.io/framework"   // set on every object
	LabelApp       = "stadion.io/app"         // hash of the ID of the app or pod
	AnnotationApp  = "stadion.io/app"         // full ID of the app or pod
	LabelAppName   = "app.kubernetes.io/name" // see ReadableName
	// AnnotationTask is the prefix of the annotations that hold task IDs. The container name follows the prefix.
	AnnotationTask = "task.stadion.io/"
	// annotationIgnored lists the fields of the definition that were ignored because they have no Kubernetes
	// equivalent.
	annotationIgnored = "stadion.io/ignored"
	// annotationConfigFile is the prefix of the annotations that hold configuration files. A hash of the file follows the
	// prefix.
	annotationConfigFile = "config-file-"
)

// AppContainer is the name of the container that runs an app. Containers of Marathon's pods keep their names.
const AppContainer = "app"

// HashLength is the length of a hash in characters, which corresponds to 80 bits.
const HashLength = 16

var hashEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// ShortHash returns a short, stable hash that is valid in object names and label values.
func ShortHash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hashEncoding.EncodeToString(sum[:])[:HashLength]
}

// ObjectName returns a DNS label that is both recognizable and unique. The label consists of the app's ID and a hash of
// the key argument. If the ID is too long, only its end is used.
func ObjectName(app core.PathID, key string) string {
	// The limit leaves room for the hash, its separator, and the letter that may be prepended below.
	const maxPrefix = validation.DNS1035LabelMaxLength - len("a-") - HashLength

	prefix := strings.ToLower(hyphenate(app))
	if len(prefix) > maxPrefix {
		prefix = strings.TrimLeft(prefix[len(prefix)-maxPrefix:], "-")
	}
	if prefix == "" || prefix[0] < 'a' { // a Service name must start with a letter
		prefix = "a" + prefix
	}
	return prefix + "-" + ShortHash(key)
}

// hyphenate joins the segments of an ID with hyphens and replaces its dots. For example, "/shop/web.v2" becomes "shop-web-v2".
func hyphenate(id core.PathID) string {
	return strings.NewReplacer("/", "-", ".", "-").Replace(strings.Trim(string(id), "/"))
}

// PodName returns the name of a task's pod. It is the same for all tasks of one launch.
func PodName(id core.TaskID) string {
	name, err := core.ParseTaskID(id)
	if err != nil {
		return ObjectName("", string(id))
	}
	return ObjectName(name.Spec, fmt.Sprintf("%s.%d", name.Instance, name.Incarnation))
}

// ClaimName returns the name of the claim for a persistent volume.
func ClaimName(persistenceID string) string {
	app, _ := core.Volume{ID: persistenceID}.Owner()
	return ObjectName(app, persistenceID)
}

// maxWorkloadName is the maximum length of the name of a StatefulSet or CronJob. Kubernetes appends a suffix to these
// names and uses the result as a label value.
const maxWorkloadName = 52

// AppSecretName returns the name of the Secret that holds the values of an app's secrets.
func AppSecretName(app core.PathID) string {
	return offers.AppSecretPrefix + ObjectName(app, string(app))
}

// ReadableName converts an ID to a readable object name. If the result would be invalid or too long, it falls back to
// the hashed name from ObjectName.
func ReadableName(id core.PathID) string {
	name := hyphenate(id)
	if len(validation.IsDNS1035Label(name)) > 0 {
		return ObjectName(id, string(id))
	}
	return name
}

// ShortenName returns a name that is valid for a StatefulSet or CronJob, and is still unique.
func ShortenName(name string) string {
	if len(name) <= maxWorkloadName {
		return name
	}
	return name[:maxWorkloadName-HashLength-1] + "-" + ShortHash(name)
}

// EngineName is the name of this engine in stored rows, attributes and labels.
const EngineName core.Engine = "kubernetes"

// FieldManager is the name under which the API server records Stadion's writes. It is also the User-Agent.
const FieldManager = "stadion"

// Finalizer prevents the removal of a job run's pod until the run's result has been stored. A Mesos agent keeps an
// unacknowledged status update for the same purpose. If the pod and its exit code disappeared earlier, the run would be
// lost or repeated.
const Finalizer = "stadion.io/unacknowledged"
