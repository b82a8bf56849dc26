package retire

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"

	"stadion/cmd/stadion/installation"
)

// supervisor controls the program that keeps Marathon running. Every method can be repeated.
type supervisor interface {
	fmt.Stringer
	// block prevents Marathon from starting, even after a reboot.
	block(context.Context) error
	stop(context.Context) error
	// restore undoes block and stop.
	restore(context.Context) error
	// disable makes the changes that restore could not undo.
	disable(context.Context) error
}

func (r *run) supervisor() supervisor {
	if r.Unit != "" {
		return r.Unit
	}
	return r.Container
}

// output runs a program and returns its standard output. If the program fails, the error includes its message.
func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Stderr = &stderr

	stdout, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return stdout, nil
}

// addDropIn writes a drop-in and makes systemd read it. The first line of the text continues a comment.
func addDropIn(ctx context.Context, name, text string) error {
	if err := os.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}

	contents := `# Created by "stadion takeover retire". ` + text + "\n"
	if err := (installation.Layout{}).Write(name, []byte(contents), installation.Public); err != nil {
		return err
	}
	return installation.Systemctl(ctx, "daemon-reload")
}

// removeDropIn undoes addDropIn.
func removeDropIn(ctx context.Context, name string) error {
	if err := remove(installation.Layout{}, name); err != nil {
		return err
	}
	return installation.Systemctl(ctx, "daemon-reload")
}

// unit is the name of Marathon's systemd service.
type unit string

func (u unit) String() string { return "the unit " + string(u) }

// dropIn returns the path of the file that blocks the unit. Unlike a mask, a drop-in also works for a unit that is installed in
// /etc, as on DC/OS. Unlike "systemctl disable", it also holds against a package upgrade and against other units that want Marathon.
func (u unit) dropIn() string {
	return "/etc/systemd/system/" + string(u) + ".d/retired-by-stadion.conf"
}

func (u unit) block(ctx context.Context) error {
	return addDropIn(ctx, u.dropIn(), "Marathon does not start while this file exists.\n[Unit]\nConditionPathExists=!"+u.dropIn())
}

func (u unit) stop(ctx context.Context) error {
	if err := installation.Systemctl(ctx, "stop", string(u)); err != nil {
		return err
	}

	// Java exits with code 143, which would leave a failed unit for the monitoring to report. The error is ignored, because the
	// command fails if the unit has stopped cleanly and systemd has unloaded it.
	_ = installation.Systemctl(ctx, "reset-failed", string(u))
	return nil
}

func (u unit) restore(ctx context.Context) error {
	if err := removeDropIn(ctx, u.dropIn()); err != nil {
		return err
	}
	return installation.Systemctl(ctx, "start", string(u))
}

// disable removes the links to the unit. "systemctl enable" could not recreate those of DC/OS.
func (u unit) disable(ctx context.Context) error {
	if isEnabled := installation.Systemctl(ctx, "is-enabled", "--quiet", string(u)) == nil; !isEnabled {
		return nil
	}
	return installation.Systemctl(ctx, "disable", string(u))
}

// container is Marathon's Docker container.
type container struct {
	ID            string `json:"id"`
	Name          string `json:"name"`
	RestartPolicy string `json:"restartPolicy"` // before the retirement, as the value of Docker's --restart
}

func (c container) String() string { return "the Docker container " + c.Name }

func (c container) docker(ctx context.Context, args ...string) error {
	_, err := output(ctx, "docker", append(args, c.ID)...)
	return err
}

func (c container) block(ctx context.Context) error { return c.docker(ctx, "update", "--restart=no") }

func (c container) stop(ctx context.Context) error { return c.docker(ctx, "stop") }

func (c container) restore(ctx context.Context) error {
	if err := c.docker(ctx, "update", "--restart="+c.RestartPolicy); err != nil {
		return err
	}
	return c.docker(ctx, "start")
}

// disable does nothing, because Docker never starts a container without a restart policy.
func (container) disable(context.Context) error { return nil }
