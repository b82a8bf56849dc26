package proxy

import (
	"io"
	"net"
	"testing"

	"stadion/marathonapi/routing"
)

func TestInstanceDrainsUntilItsRequestsFinish(t *testing.T) {
	target, arrived, release := heldTarget(t, "a")
	target.Instance = "web.instance-a"
	stopping := target
	stopping.State = routing.Draining
	routed := tableOf(backendOf("web", target))
	for _, next := range []*routing.Table{tableOf(backendOf("web", stopping)), tableOf(backendOf("web")), tableOf()} {
		f := start(t, routed)
		f.dial().sendGet(routed.Routes[0].Host, "/")
		<-arrived
		expect(t, "draining instances before the update", len(f.DrainingInstances()), 0)
		f.Update(next)
		expect(t, "draining instances after the update", len(f.DrainingInstances()), 1)
		release <- struct{}{}
		eventually(t, "the instance is idle", func() bool { return len(f.DrainingInstances()) == 0 })
	}
}

func TestStreamsDoNotDelayAKill(t *testing.T) {
	target := tcpTarget(t, "a", func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 1))
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
	})
	target.Instance = "web.instance-a"
	for _, protocol := range []routing.Protocol{routing.HTTP, routing.TCP} {
		table, address := servicePortOf(backendOf("web", target), protocol)
		f := start(t, table)
		response := dialRaw(t, address).sendGet("web", "/", "Connection: Upgrade", "Upgrade: websocket").readHead()
		expect(t, "status", response.StatusCode, 101)
		f.Update(tableOf())
		expect(t, "draining instances", len(f.DrainingInstances()), 0)
	}
}
