package relay

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"
)

// Command is the hidden subcommand that runs Main.
const Command = "container-relay"

const (
	maxMessageBytes = 1024
	helperTimeout   = 30 * time.Second // time that a helper may take to connect or to respond
)

// Main runs the helper in its container and returns the exit code. The argument is the path of a Unix socket. Each request on
// that socket has the form "tcp IP:PORT" or "udp IP:PORT". The response carries either a socket or an error message.
func Main(args []string) int {
	if err := runHelper(strings.Join(args, " ")); !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "stadion:", err)
		return 1
	}
	return 0
}

func runHelper(path string) error {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: path})
	if err != nil {
		return err
	}
	defer conn.Close()

	added := map[netip.Addr]bool{}
	request := make([]byte, maxMessageBytes)
	for {
		n, err := conn.Read(request)
		if err != nil {
			return err
		}

		socket, err := openSocket(string(request[:n]), added)
		if err != nil {
			_, _ = conn.Write([]byte(err.Error())) // If the connection is closed, the next read fails.
			continue
		}
		_, _, _ = conn.WriteMsgUnix([]byte("ok"), syscall.UnixRights(int(socket.Fd())), nil)
		_ = socket.Close()
	}
}

// openSocket opens the socket that a request describes. If its address is not in added, it first adds it to the interface.
func openSocket(request string, added map[netip.Addr]bool) (*os.File, error) {
	protocol, address, _ := strings.Cut(request, " ")
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}

	if !added[addr.Addr()] {
		if err := addAddress(fmt.Sprintf("eth0:%d", len(added)), addr.Addr()); err != nil {
			return nil, fmt.Errorf("add the address %s: %w", addr.Addr(), err)
		}
		added[addr.Addr()] = true
	}

	if protocol == "udp" {
		conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(addr))
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.File()
	}

	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr))
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	return listener.File()
}

// helper is the connection to a running helper. It is not safe for concurrent use.
type helper struct{ *net.UnixConn }

// requestSocket returns a socket that the helper has opened in its network.
func (h helper) requestSocket(protocol string, addr netip.AddrPort) (*os.File, error) {
	if err := h.SetDeadline(time.Now().Add(helperTimeout)); err != nil {
		return nil, err
	}
	if _, err := fmt.Fprint(h, protocol, " ", addr); err != nil {
		return nil, err
	}

	const descriptorBytes = 4
	message, control := make([]byte, maxMessageBytes), make([]byte, syscall.CmsgSpace(descriptorBytes))
	n, controlBytes, _, _, err := h.ReadMsgUnix(message, control)
	if err != nil {
		return nil, err
	}
	if controlBytes == 0 {
		return nil, errors.New(string(message[:n]))
	}

	messages, err := syscall.ParseSocketControlMessage(control[:controlBytes])
	if err != nil {
		return nil, err
	}
	descriptors, err := syscall.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(descriptors[0]), addr.String()), nil
}

func (h helper) listenTCP(addr netip.AddrPort) (net.Listener, error) {
	socket, err := h.requestSocket("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	return net.FileListener(socket)
}

func (h helper) listenUDP(addr netip.AddrPort) (net.PacketConn, error) {
	socket, err := h.requestSocket("udp", addr)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	return net.FilePacketConn(socket)
}
