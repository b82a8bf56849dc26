package main

import (
	"net/http"
	"net/http/httputil"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
)

const (
	bareProxyMode = "-proxy"
	// bareGCPercent gives the bare proxy as much room for garbage as a busy gateway has.
	bareGCPercent = 800
)

func startBareProxy(ports []int) (*proxyUnderTest, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}

	command := []string{self, bareProxyMode, address}
	for _, port := range ports {
		command = append(command, strconv.Itoa(port))
	}
	return startProxy(address, command...)
}

// runBareProxy forwards requests to the ports in turn. It reuses connections and buffers, but has no routes, timeouts or statistics.
func runBareProxy(address string, ports []string) error {
	debug.SetGCPercent(bareGCPercent)

	var turn atomic.Uint64
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "127.0.0.1:"+ports[turn.Add(1)%uint64(len(ports))]
			r.SetXForwarded()
		},
		Transport:  &http.Transport{MaxIdleConnsPerHost: proxyConnections, DisableCompression: true},
		BufferPool: &bufferPool{},
	}
	return http.ListenAndServe(address, proxy)
}

const copyBufferSize = 32 << 10

type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte {
	if buffer, ok := p.pool.Get().(*[copyBufferSize]byte); ok {
		return buffer[:]
	}
	return make([]byte, copyBufferSize)
}

func (p *bufferPool) Put(buffer []byte) { p.pool.Put((*[copyBufferSize]byte)(buffer)) }
