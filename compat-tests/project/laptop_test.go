package project

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
)

// ordinaryUser runs stadion dev if the test runs as root. No image has a user with this ID.
const ordinaryUser = 54321

// laptop is stadion dev with default flags, run by an ordinary user who may use Docker.
type laptop struct {
	process *harness.Process
	state   string   // the data directory
	asUser  []string // arguments of env that run a command as the user
}

// loadImages gives a temporary Docker daemon the stand-ins for the official images.
func loadImages(t *testing.T) {
	if harness.HasTemporaryDocker() {
		harness.Run(t, "", "docker", "load", "--input", harness.Run(t, "", "images/build.py"))
	}
}

func startLaptop(t *testing.T) *laptop {
	home := t.TempDir()
	binary := filepath.Join(home, "stadion")
	harness.Run(t, "", "install", harness.Binary(t), binary)

	host := cmp.Or(os.Getenv("DOCKER_HOST"), "unix:///var/run/docker.sock")
	l := &laptop{
		state:  filepath.Join(home, ".local/state/stadion/dev"),
		asUser: []string{"-i", "-C", home, "HOME=" + home, "PATH=/usr/bin:/bin", "DOCKER_HOST=" + host},
	}

	if os.Geteuid() == 0 {
		var socket syscall.Stat_t
		harness.NoError(t, syscall.Stat(strings.TrimPrefix(host, "unix://"), &socket))
		harness.NoError(t, os.Chmod(filepath.Dir(home), 0o711))
		harness.NoError(t, os.Chown(home, ordinaryUser, ordinaryUser))
		l.asUser = append(l.asUser,
			strings.Fields(fmt.Sprintf("setpriv --reuid %d --regid %[1]d --groups %d", ordinaryUser, socket.Gid))...)
	}

	l.process = harness.StartBinary(t, "env", nil, append(l.asUser, binary, "dev")...)
	return l
}

func (l *laptop) volumes() []string {
	paths, _ := filepath.Glob(l.state + "/mesos/*/*/volumes/roles/*/*") // The pattern is valid.
	return paths
}

// checkPrivateVolumes verifies the premise of checkDataIsGone, which is that the user has no access to the data.
func (l *laptop) checkPrivateVolumes(t *testing.T) {
	volumes := l.volumes()
	if len(volumes) != 2 {
		t.Fatalf("volumes = %q, want those of db and backup", volumes)
	}
	if exec.Command("env", append(l.asUser, "ls", volumes[0])...).Run() == nil {
		t.Errorf("the user can read %s, want a private directory", volumes[0])
	}
}

// checkMemoryLimit checks the limit of the database's container, in MiB.
func (l *laptop) checkMemoryLimit(t *testing.T, mem int) {
	limits := harness.Run(t, "", "sh", "-c",
		"docker inspect --format '{{.HostConfig.Memory}} {{.HostConfig.Binds}}' $(docker ps -q --filter label=minimesos.work_dir)")
	requireOutput(t, limits, fmt.Sprintf(`(?m)^%d .*shoptest\w+_shop_db`, mem<<20))
}

// checkDataIsGone checks that the volumes have left the disk, and that the user can delete the rest of the data directory.
func (l *laptop) checkDataIsGone(t *testing.T) {
	harness.Await(t, cleanupTimeout, "the volumes are removed", func() (bool, string) {
		left := l.volumes()
		return len(left) == 0, strings.Join(left, "\n")
	})

	l.process.Stop()
	harness.Run(t, "", "env", append(l.asUser, "rm", "-r", l.state)...)
}
