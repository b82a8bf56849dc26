package installation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// The systemd units of a machine.
const (
	EtcdUnit    = "stadion-etcd.service"
	MachineUnit = "stadion-machine.service"
	ServerUnit  = "stadion.service"
	GatewayUnit = "stadion-gateway.service"
)

// The directories in which the sandbox lets ServerUnit and GatewayUnit write logs. systemd creates them.
const (
	ServerLogDir  = "/var/log/stadion"
	GatewayLogDir = "/var/log/stadion-gateway"
)

// The hidden subcommands that EtcdUnit and MachineUnit run.
const (
	EtcdCommand    = "etcd-member"
	MachineCommand = "machine-service"
)

// Systemctl runs systemctl. If it fails, the error includes its output.
func Systemctl(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(output))
	}
	return nil
}

// SystemdVersion returns the version of systemd, such as 252, or 0 if it is unknown.
func SystemdVersion(ctx context.Context) (version int) {
	output, _ := exec.CommandContext(ctx, "systemctl", "--version").Output()
	_, _ = fmt.Sscanf(string(output), "systemd %d", &version)
	return version
}

// LastLogLines returns the end of a unit's log, including systemd's own messages. It is empty if the log cannot be read.
func LastLogLines(ctx context.Context, unit string) string {
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // The last lines may not have been stored yet.

	output, _ := exec.CommandContext(ctx, "journalctl", "--quiet", "--boot", "--lines=6", "--output=cat", "--unit", unit).Output()
	return strings.TrimSpace(string(output))
}

// ExplainSandbox adds a remedy to an error with which the sandbox of this process's unit may have prevented a write. It returns
// any other error unchanged. The unit can write to the directory writable.
func ExplainSandbox(err error, writable string) error {
	isInUnit := os.Getenv("INVOCATION_ID") != "" // systemd sets this variable.

	// The sandbox also hides /home and the contents of /tmp.
	mayBeSandbox := errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
	if !isInUnit || !mayBeSandbox {
		return err
	}
	return fmt.Errorf("%w; use %s, or give the service's user another directory and add it to ReadWritePaths in the systemd unit",
		err, writable)
}
