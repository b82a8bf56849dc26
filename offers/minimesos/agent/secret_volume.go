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

	if err := os.MkdirAll(dir, dirMode); err != nil {
		return "", err
	}
	file := filepath.Join(dir, fmt.Sprintf("%x", sha256.Sum256([]byte(v.ContainerPath))))
	if err := os.WriteFile(file, value.Data, 0o600); err != nil {
		return "", err
	}

	if acc.switchUser {
		return file, os.Lchown(file, int(acc.uid), int(acc.gid))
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
