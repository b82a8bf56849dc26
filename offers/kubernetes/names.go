package kubernetes

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"

	"stadion/core"
)

// Labels and annotations of what we make. Label values end at 63 characters, so long names stand there as hashes and in
// full in annotations.
const (
	labelFramework = "stadion.io/framework" // on everything
	labelApp       = "stadion.io/app"       // hash of the id of the app or pod
	annotationApp  = "stadion.io/app"       // its whole id
	// annotationTask is followed by the name of the container whose task id it is.
	annotationTask = "task.stadion.io/"
	// annotationIgnored lists the fields of the definition that have no counterpart and do no harm.
	annotationIgnored = "stadion.io/ignored"
)

// appContainer is the name of the container that runs an app. Containers of Marathon's pods keep their names.
const appContainer = "app"

// hashLength is the length of hashes in names: 80 bits.
const hashLength = 16

var hashEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// hash is a stable, short name for a long one, valid in names and label values.
func hash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hashEncoding.EncodeToString(sum[:])[:hashLength]
}

// objectName is a DNS label that people recognise and that two ids never share: the end of the id of the app, and a
// hash of key.
func objectName(app core.PathID, key string) string {
	const longest = 63 - len("a-") - hashLength
	head := strings.NewReplacer("/", "-", ".", "-").Replace(strings.ToLower(strings.Trim(string(app), "/")))
	if len(head) > longest {
		head = strings.TrimLeft(head[len(head)-longest:], "-")
	}
	if head == "" || head[0] < 'a' { // names of Services begin with a letter
		head = "a" + head
	}
	return head + "-" + hash(key)
}

// podName is the name of the pod of a task, the same for all tasks of one launch.
func podName(id core.TaskID) string {
	name, err := core.ParseTaskID(id)
	if err != nil {
		return objectName("", string(id))
	}
	return objectName(name.Spec, fmt.Sprintf("%s.%d", name.Instance, name.Incarnation))
}

// claimName is the name of the claim of a persistent volume.
func claimName(persistenceID string) string {
	app, _ := core.Volume{ID: persistenceID}.Owner()
	return objectName(app, persistenceID)
}
