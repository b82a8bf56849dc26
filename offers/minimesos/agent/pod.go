package agent

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/containerd/errdefs"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/types/container"
)

// pauseCode holds, for each architecture, the machine code of a program that sleeps until it is killed.
var pauseCode = map[string][]byte{
	"amd64": {
		0xb8, 34, 0, 0, 0, // mov eax, pause
		0x0f, 0x05, // syscall
		0xeb, 0xf7, // jmp to the start
	},
	"arm64": {
		0x00, 0x00, 0x80, 0xd2, 0x01, 0x00, 0x80, 0xd2, 0x02, 0x00, 0x80, 0xd2, 0x03, 0x00, 0x80, 0xd2, // mov x0..x3, 0
		0x28, 0x09, 0x80, 0xd2, // mov x8, ppoll
		0x01, 0x00, 0x00, 0xd4, // svc 0
		0xfa, 0xff, 0xff, 0x17, // b to the start
	},
}

// pauseProgram returns a minimal ELF executable that runs pauseCode. It has no dependencies, so it runs in any image.
func pauseProgram(arch string) ([]byte, error) {
	code := pauseCode[arch]
	if code == nil {
		return nil, fmt.Errorf("pods with images are not supported on %s", arch)
	}

	const base, headers = 0x400000, 64 + 56 // load address; ELF header plus one program header
	machine := map[string]uint16{"amd64": 62, "arm64": 183}[arch]
	size := uint64(headers + len(code))

	var b bytes.Buffer
	b.WriteString("\x7fELF\x02\x01\x01" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00") // 64 bits, little endian
	for _, v := range []any{
		uint16(2), machine, uint32(1), uint64(base + headers), uint64(64), uint64(0), // executable, entry, segments
		uint32(0), uint16(64), uint16(56), uint16(1), uint16(0), uint16(0), uint16(0), // sizes and counts
		// program header: a loadable segment that is readable and executable
		uint32(1), uint32(5), uint64(0), uint64(base), uint64(base), size, size, uint64(0x1000),
	} {
		_ = binary.Write(&b, binary.LittleEndian, v) // writing to a buffer cannot fail
	}
	return append(b.Bytes(), code...), nil
}

// shareNetwork configures a task's container to join the pod's networks. If the task requests it, the container also
// joins the pod's IPC namespace for shared memory. The namespaces belong to a pause container, which only sleeps. A
// task's container cannot own them, because it may exit before the pod's other tasks.
func (e *executor) shareNetwork(t *task, s *containerSpec) error {
	e.networkMu.Lock()
	defer e.networkMu.Unlock()

	name := containerName(e.containerID)
	err := e.findNetwork(t)
	if errdefs.IsNotFound(err) {
		if err := e.startPause(t, name); err != nil {
			return err
		}
		err = e.findNetwork(t)
	}
	if err != nil {
		return err
	}

	s.host.NetworkMode = container.NetworkMode("container:" + name)
	ip := t.agent.cfg.IP
	if len(e.networks) > 0 {
		ip = e.networks[0].IPAddresses[0].GetIPAddress()
	}
	s.config.Env = append(s.config.Env, "MESOS_CONTAINER_IP="+ip)
	if l := t.info.Container.LinuxInfo; l != nil && l.IPCMode != nil && *l.IPCMode == mesos.LinuxInfo_SHARE_PARENT {
		s.host.IpcMode = container.IpcMode("container:" + name)
		s.host.ShmSize = 0
	}
	return nil
}

// findNetwork reads the pod's addresses from its pause container.
func (e *executor) findNetwork(t *task) error {
	c, err := t.agent.inspectContainer(t.agent.ctx, containerName(e.containerID))
	if err != nil {
		return err
	}
	e.hasPauseContainer = true
	e.networks = addressesOf(c, e.info.Container)
	return nil
}

// startPause starts the pause container that owns a pod's networks. It uses the task's image to avoid pulling another
// image.
func (e *executor) startPause(t *task, name string) error {
	program, err := pauseProgram(runtime.GOARCH)
	if err != nil {
		return err
	}

	path := filepath.Join(t.agent.cfg.WorkDir, "meta", "pause")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	tmp := path + "." + e.containerID
	if err := os.WriteFile(tmp, program, 0o755); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}

	s := t.agent.newContainerSpec(t.image())
	s.config.Entrypoint = []string{"/pause"}
	s.config.Healthcheck = noHealthcheck
	s.bind(path, "/pause", mesos.RO)
	s.host.IpcMode = container.IPCModeShareable
	if l := e.info.Container.GetLinuxInfo(); l != nil && l.SHMSize != nil {
		s.host.ShmSize = int64(*l.SHMSize) << 20
	}
	if err := s.setMesosNetworks(e.info.Container); err != nil {
		return err
	}
	return t.agent.runContainer(t.agent.ctx, name, s)
}
