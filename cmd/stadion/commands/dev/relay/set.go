package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"go.uber.org/zap"

	"stadion/marathonapi/routing"
)

const (
	socketName = "relay.sock"
	// dirLabel is the label of a helper container. Its value is the data directory.
	dirLabel = "stadion.relay"
)

// Gateway is the source of the names and VIPs.
type Gateway struct {
	DNS   netip.AddrPort
	Table func() *routing.Table // returns nil until the gateway has read the apps
}

// Set holds one relay for each Docker network that has needed a name server. It is safe for concurrent use.
type Set struct {
	gateway Gateway
	dir     string
	log     *zap.Logger

	mu     sync.Mutex
	relays map[string]*relay // by network name
}

// NewSet returns an empty Set for the data directory of stadion dev. It does not contact Docker yet.
func NewSet(gateway Gateway, dir string, log *zap.Logger) *Set {
	return &Set{gateway: gateway, dir: dir, log: log, relays: map[string]*relay{}}
}

// NameServer returns the address of the name server in a Docker network, and starts it if necessary. The helper needs no files
// from its image, so any available image will do. If the start fails, NameServer logs a warning and returns false.
func (s *Set) NameServer(ctx context.Context, networkName, image string) (netip.Addr, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if r := s.relays[networkName]; r != nil {
		if r.isAlive() {
			return r.nameServer, true
		}
		r.close()
		delete(s.relays, networkName)
	}

	r, err := s.startRelay(ctx, networkName, image)
	if err != nil {
		s.log.Warn("cannot start a name server in a Docker network, so the container cannot resolve .mesos names and VIPs",
			zap.String("network", networkName), zap.Error(err))
		return netip.Addr{}, false
	}
	s.relays[networkName] = r
	go r.openExistingVIPs()
	return r.nameServer, true
}

// Close stops all relays. Their helpers then exit, and Docker removes the containers.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.relays {
		r.close()
	}
	clear(s.relays)
}

func (s *Set) startRelay(ctx context.Context, networkName, image string) (*relay, error) {
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	docker, err := client.New(client.FromEnv)
	if err != nil {
		return nil, err
	}
	defer docker.Close()

	inspected, err := docker.NetworkInspect(ctx, networkName, client.NetworkInspectOptions{})
	if err != nil {
		return nil, err
	}
	subnets := inspected.Network.IPAM.Config
	i := slices.IndexFunc(subnets, func(c network.IPAMConfig) bool { return c.Subnet.Addr().Is4() })
	if i < 0 {
		return nil, errors.New("the network has no IPv4 subnet")
	}

	h, err := s.startHelper(ctx, docker, networkName, image)
	if err != nil {
		return nil, err
	}

	r := &relay{
		gateway:   s.gateway,
		log:       s.log,
		host:      subnets[i].Gateway,
		slots:     make(chan struct{}, maxConnections),
		helper:    h,
		addresses: newAddressPool(subnets[i].Subnet, s.dir),
		sockets:   map[netip.AddrPort]bool{},
	}
	if !r.host.IsValid() { // Docker omits the default, which is the first address.
		r.host = subnets[i].Subnet.Addr().Next()
	}
	if err := r.startNameServer(); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// startHelper runs this binary in a container and waits until it connects.
func (s *Set) startHelper(ctx context.Context, docker *client.Client, networkName, image string) (helper, error) {
	binary, err := os.Executable()
	if err != nil {
		return helper{}, err
	}

	// The path of a Unix socket is limited to 107 bytes, so the directory is named by its descriptor.
	dir, err := os.Open(s.dir)
	if err != nil {
		return helper{}, err
	}
	defer dir.Close()
	socket := filepath.Join(s.dir, socketName)
	_ = os.Remove(socket) // A crash may have left the file behind.
	listener, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socketName)})
	if err != nil {
		return helper{}, err
	}
	defer listener.Close()

	created, err := docker.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: &container.Config{
			Image:       image,
			User:        "0",
			Entrypoint:  []string{"/.stadion", Command, "/." + socketName},
			Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
			Labels:      map[string]string{dirLabel: s.dir},
		},
		HostConfig: &container.HostConfig{
			NetworkMode: container.NetworkMode(networkName),
			CapAdd:      []string{"NET_ADMIN"},
			AutoRemove:  true,
			Mounts: []mount.Mount{
				{Type: mount.TypeBind, Source: binary, Target: "/.stadion", ReadOnly: true},
				{Type: mount.TypeBind, Source: socket, Target: "/." + socketName},
			},
		},
	})
	if err != nil {
		return helper{}, err
	}
	if _, err := docker.ContainerStart(ctx, created.ID, client.ContainerStartOptions{}); err != nil {
		return helper{}, err
	}

	// A helper that cannot run, such as a dynamically linked binary in another distribution's image, exits at once. The wait
	// also finishes when ctx expires.
	exited := docker.ContainerWait(ctx, created.ID, client.ContainerWaitOptions{})
	go func() {
		select {
		case <-exited.Result:
		case <-exited.Error:
		}
		_ = listener.Close()
	}()

	conn, err := listener.AcceptUnix()
	if err != nil {
		return helper{}, fmt.Errorf("the helper container did not connect; build stadion with CGO_ENABLED=0: %w", err)
	}
	return helper{conn}, nil
}
