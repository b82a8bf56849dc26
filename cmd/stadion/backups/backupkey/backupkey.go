// Package backupkey encrypts and decrypts with the backup key of a cluster from "stadion setup" or the Helm chart. The format is
// that of age. A server knows only the key's public half, which is called the recipient.
package backupkey

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"filippo.io/age"

	"stadion/core/textfile"
)

const (
	// File holds the key on a server machine. Only root can read it.
	File = "/etc/stadion/backup.key"
	// PodRoot is the directory below which a pod of the Helm chart keeps the files of a machine.
	PodRoot = "/data"
	// Suffix ends the name of an encrypted backup.
	Suffix = ".age"

	header = "age-encryption.org/"
)

// ErrWrongKey means that a backup is encrypted, and that the key is unreadable or belongs to another cluster.
var ErrWrongKey = errors.New("the backup is encrypted with the backup.key of the cluster that has uploaded it")

// LocalFile returns the path of the key on this machine or in this pod. The file may not exist.
func LocalFile() string {
	if _, err := os.Stat(File); errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(PodRoot + File); err == nil {
			return PodRoot + File
		}
	}
	return File
}

// Parse returns the key in the contents of a key file.
func Parse(contents []byte) (*age.X25519Identity, error) {
	key, err := textfile.DecodeToken(contents)
	if err != nil {
		return nil, fmt.Errorf("invalid backup key: %w; use a copy of %s", err, File)
	}

	identity, err := age.ParseX25519Identity(key)
	if err != nil { // The error can quote parts of the key.
		return nil, fmt.Errorf("invalid backup key: expected the line from %s, which begins with AGE-SECRET-KEY", File)
	}
	return identity, nil
}

// ReadRecipient returns the public half of the key in a file.
func ReadRecipient(keyFile string) (string, error) {
	contents, err := textfile.ReadBytes(keyFile)
	if err != nil {
		return "", err
	}

	identity, err := Parse(contents)
	if err != nil {
		return "", err
	}
	return identity.Recipient().String(), nil
}

// Encrypt returns the contents of a reader, encrypted for a recipient.
func Encrypt(plain io.Reader, recipient string) ([]byte, error) {
	publicKey, err := age.ParseX25519Recipient(recipient)
	if err != nil {
		return nil, fmt.Errorf("encrypt the backup: %w", err)
	}

	var encrypted bytes.Buffer
	w, err := age.Encrypt(&encrypted, publicKey)
	if err != nil {
		return nil, fmt.Errorf("encrypt the backup: %w", err)
	}

	_, err = io.Copy(w, plain)
	err = errors.Join(err, w.Close())
	return encrypted.Bytes(), err
}

// Open returns the plain contents of a backup. It reads the key file only if the backup is encrypted.
func Open(backup io.Reader, keyFile string) (io.Reader, error) {
	in := bufio.NewReader(backup)
	start, err := in.Peek(len(header))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(start) != header {
		return in, nil
	}

	contents, err := textfile.ReadBytes(keyFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrWrongKey, err)
	}
	identity, err := Parse(contents)
	if err != nil {
		return nil, err
	}

	plain, err := age.Decrypt(in, identity)
	if _, isOtherKey := errors.AsType[*age.NoIdentityMatchError](err); isOtherKey {
		return nil, fmt.Errorf("%w, and %s is another key", ErrWrongKey, keyFile)
	}
	if err != nil {
		return nil, fmt.Errorf("the backup is damaged: %w", err)
	}
	return plain, nil
}
