package installation

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// BecomeServerUser gives up root for the rest of the process. It does nothing if the process does not run as root.
//
// A command must call it before it acts on SettingsFile. A compromised server can change that file through etcd, and could
// otherwise make root read any file and send it to any address.
func BecomeServerUser() error {
	if os.Geteuid() != 0 {
		return nil
	}
	account, err := user.Lookup(ServerUser)
	if err != nil {
		return fmt.Errorf("switch to the user %s: %w", ServerUser, err)
	}
	uid, _ := strconv.Atoi(account.Uid) // IDs are always numbers on Linux.
	gid, _ := strconv.Atoi(account.Gid)
	err = errors.Join(syscall.Setgroups(nil), syscall.Setgid(gid), syscall.Setuid(uid))
	if err != nil {
		return fmt.Errorf("switch to the user %s: %w", ServerUser, err)
	}
	return nil
}
