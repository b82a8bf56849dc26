package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
)

// T-41: the app keeps every connection open, and numbers the requests on each of them.
func TestConnectionIsReusedOnlyAfterACleanExchange(t *testing.T) {
	const (
		get      = "GET / HTTP/1.1\r\nHost: web\r\n\r\n"
		ok       = "HTTP/1.1 200 OK\r\n"
		oneByte  = "Content-Length: 1\r\n\r\na"
		attempts = 5
	)
	for name, c := range map[string]struct {
		request, response string
		isReused          bool
	}{
		"length":            {get, ok + oneByte, true},
		"chunks":            {get, ok + "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nX-Sum: 1\r\n\r\n", true},
		"no content":        {get, "HTTP/1.1 204 No Content\r\n\r\n", true},
		"request body":      {completePost, ok + oneByte, true},
		"announced close":   {get, ok + "Connection: close\r\n" + oneByte, false},
		"HTTP/1.0":          {get, "HTTP/1.0 200 OK\r\n" + oneByte, false},
		"surplus bytes":     {get, ok + oneByte + "surplus", false},
		"body after HEAD":   {"HEAD / HTTP/1.1\r\nHost: web\r\n\r\n", ok + oneByte, false},
		"malformed chunk":   {get, ok + "Transfer-Encoding: chunked\r\n\r\nzz\r\n", false},
		"unnamed switch":    {get, "HTTP/1.1 101 Switching Protocols\r\n\r\n", false},
		"unfinished upload": {"PUT / HTTP/1.1\r\nHost: web\r\nContent-Length: 2\r\n\r\nx", "HTTP/1.1 413 Too Large\r\n" + oneByte, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			app := tcpTarget(t, "a", func(conn net.Conn) { numberRequests(t, conn, c.response) })
			f := start(t, tableOf(reusing(backendOf("web", app))))

			// A busy machine can delay a request beyond the idle timeout, so one reuse proves the rule.
			isReused := false
			for n := 0; n < attempts && !isReused; n++ {
				client := f.dial().send(c.request)
				_, _ = client.reader.Peek(1)
				eventually(t, "the request has finished", func() bool { return f.targetStats(0).Active == 0 })

				reply := f.get("web", "/number")
				expect(t, "status of the next request", reply.StatusCode, http.StatusOK)
				isReused = reply.body != "0"
			}
			expect(t, "reuse", isReused, c.isReused)
		})
	}
}

// numberRequests responds to "/number" with the number of earlier requests on the connection, and to all others with response.
func numberRequests(t *testing.T, conn net.Conn, response string) {
	app := wrap(t, conn)
	for n := 0; ; n++ {
		request, err := http.ReadRequest(app.reader)
		if err != nil {
			return
		}
		if request.URL.Path == "/number" {
			app.send(fmt.Sprintf("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 1\r\n\r\n%d", n))
			return
		}

		if request.Method == http.MethodPost {
			_, _ = io.Copy(io.Discard, request.Body)
		}
		app.send(response)
		_, _ = io.Copy(io.Discard, request.Body)
	}
}

// T-41.
func TestIdleConnectionIsDroppedIfTheAppHasUsedIt(t *testing.T) {
	for name, serve := range map[string]func(net.Conn){
		"closed":       func(net.Conn) {},
		"sent surplus": func(conn net.Conn) { _, _ = io.Copy(io.Discard, wrap(t, conn).send("ab")) },
	} {
		socket := dialRaw(t, tcpTarget(t, "a", serve).Addr.String()).Conn
		_, _ = socket.Read(make([]byte, 1)) // This waits for the app, and leaves the second byte unread.

		var idle idleConns
		expect(t, "added", idle.add(socket), true)
		expect(t, "connection after the app has "+name, idle.take(), nil)
	}
}

func TestIdleConnectionsAreLimited(t *testing.T) {
	socket, _ := net.Pipe()
	idle := idleConns{conns: make([]idleConn, maxIdleConnsPerTarget)}
	expect(t, "added beyond the limit", idle.add(socket), false)
}
