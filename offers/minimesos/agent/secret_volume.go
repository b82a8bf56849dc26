package agent

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// secretsDirectory returns the directory for the secret volumes of the container with the given sandbox. The parent
// argument is the executor's sandbox, or "" for a command task. The directory is next to the executor's runs, where the
// files API does not serve it.
func secretsDirectory(sandbox, parent string) string {
	return filepath.Join(cmp.Or(parent, sandbox), "..", "..", "secrets-"+filepath.Base(sandbox))
}

// secretTarget writes the value of a secret volume to a file in dir and returns its path. Mesos keeps the file on ramfs,
// whereas this agent writes it to disk.
func secretTarget(dir string, v mesos.Volume, acc account) (string, error) {
	value := v.Source.Secret.GetValue()
	if value == nil {
		return "", errors.New("this agent cannot resolve secret references")
	}

	// As in Mesos, every user of the container can read the file. The directory hides it from the other users of the host.
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	file := filepath.Join(dir, fmt.Sprintf("%x", sha256.Sum256([]byte(v.ContainerPath))))
	if err := os.WriteFile(file, value.Data, 0o644); err != nil {
		return "", err
	}

	if acc.switchUser {
		return file, os.Lchown(dir, int(acc.uid), int(acc.gid))
	}
	return file, nil
}

// removeSecrets deletes the secret volumes of a terminated task. In Mesos, they disappear with the container's ramfs.
func (t *task) removeSecrets() {
	if t.owner != nil || t.sandbox == "" { // The task has no container of its own.
		return
	}

	parent := ""
	if t.group != nil {
		parent = t.group.exec.sandbox
	}
	_ = os.RemoveAll(secretsDirectory(t.sandbox, parent))
}
