//go:build !linux

package installation

import "errors"

// exchangeDirs fails, because only Linux machines can be set up.
func exchangeDirs(_, _ string) error { return errors.ErrUnsupported }
