//go:build !linux

package process

import "errors"

// ReadFile is supported only on Linux.
func (*Marathon) ReadFile(string) ([]byte, error) { return nil, errors.ErrUnsupported }
