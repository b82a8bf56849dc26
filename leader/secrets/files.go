package secrets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"stadion/offers"
)

// Files is a Provider that reads one value per file. The string is the path of the directory that contains the files.
// Symbolic links that point outside the directory are not followed.
type Files string

// Read returns the exact content of a file. It ignores the key, which is already part of the path.
func (f Files) Read(_ context.Context, path, _ string) (Value, error) {
	root, err := os.OpenRoot(string(f))
	if err != nil {
		return Value{}, fmt.Errorf("open --secrets_dir: %w", withoutPath(err))
	}
	defer func() { _ = root.Close() }()

	file, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a named pipe would otherwise block
	if err != nil {
		return Value{}, classifyOpenError(err)
	}
	defer func() { _ = file.Close() }()

	info, err := file.Stat()
	if err != nil {
		return Value{}, fmt.Errorf("read the file: %w", withoutPath(err))
	}
	if !info.Mode().IsRegular() {
		return Value{}, withdrawnf("the path is not a regular file")
	}

	// Read one byte more than the limit, so that the cache can detect and reject an oversized value.
	data, err := io.ReadAll(io.LimitReader(file, offers.MaxSecretBytes+1))
	if err != nil {
		return Value{}, fmt.Errorf("read the file: %w", withoutPath(err))
	}
	return Value{Data: data, Version: info.ModTime().UnixMilli()}, nil
}

var errNoFile = missingf("the file does not exist in --secrets_dir")

// outageErrors are the errors that indicate a problem with the server or the file system, rather than with a particular
// secret.
var outageErrors = []error{syscall.EIO, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ESTALE, syscall.ETIMEDOUT,
	syscall.ENOTCONN}

func classifyOpenError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errNoFile
	case slices.ContainsFunc(outageErrors, func(target error) bool { return errors.Is(err, target) }):
		return fmt.Errorf("open the file: %w", withoutPath(err))
	}
	return withdrawnf("cannot open the file: %v", withoutPath(err))
}

// withoutPath removes the server's file name from an error that users will see.
func withoutPath(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return pathErr.Err
	}
	return err
}
