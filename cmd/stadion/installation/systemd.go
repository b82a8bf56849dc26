package installation

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// The systemd units of a machine.
const (
	EtcdUnit    = "stadion-etcd.service"
	MachineUnit = "stadion-machine.service"
	ServerUnit  = "stadion.service"
	GatewayUnit = "stadion-gateway.service"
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
