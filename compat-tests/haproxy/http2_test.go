package haproxy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"stadion/compat-tests/harness"
)

func onlyHTTP1(p *http.Protocols) { p.SetHTTP1(true) }

func onlyH2C(p *http.Protocols) { p.SetUnencryptedHTTP2(true) }

// likeBrowser uses HTTP/2 if a TLS server offers it, which the gateway does and marathon-lb does not.
func likeBrowser(p *http.Protocols) {
	p.SetHTTP1(true)
	p.SetHTTP2(true)
}

// newClient returns a client that connects to the side's HTTP or HTTPS port for any host.
func (s *side) newClient(selectProtocols func(*http.Protocols)) *http.Client {
	transport := &http.Transport{
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			conn := s.dial(map[bool]string{true: s.https, false: s.http}[strings.HasSuffix(address, ":443")]).Conn
			return conn, conn.SetDeadline(time.Time{})
		},
		TLSClientConfig:    s.tlsConfig(),
		DisableCompression: true,
		Protocols:          new(http.Protocols),
	}
	selectProtocols(transport.Protocols)
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// fetch sends a request with Go's client, and returns the response or nil. It sends a POST if there is a body.
func (s *side) fetch(client *http.Client, scheme, target string, header http.Header, body io.Reader) *message {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, "GET", scheme+"://"+s.host()+target, body)
	maps.Copy(request.Header, header)
	if body != nil {
		request.Method = "POST"
	}

	response, err := client.Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()

	data, err := io.ReadAll(response.Body)
	m := &message{start: []string{response.Proto, strconv.Itoa(response.StatusCode)}, body: string(data), isCut: err != nil}
	for name, values := range response.Header {
		for _, value := range values {
			m.headers = append(m.headers, [2]string{name, value})
		}
	}
	return m
}

// http2Cells compares HTTP/2 from the client, and what a browser gets although it uses HTTP/2 only with the gateway.
func http2Cells() (cells []cell) {
	const target = "/a%2Fb?c=d;e"
	for _, client := range []struct {
		name, scheme string
		protocols    func(*http.Protocols)
	}{{"h2c", "http", onlyH2C}, {"browser", "https", likeBrowser}} {
		add := func(name, want string, header http.Header, newBody func() io.Reader) {
			cells = append(cells, cell{name: client.name + "/" + name, want: want, measure: func(s *side) string {
				s.serve(0, func(p *peer, request *message) {
					p.send(reply("200 OK", "", fmt.Sprintf("%s length=%s cookie=%s body=%d", strings.Join(request.start, " "),
						request.header("Content-Length"), request.header("Cookie"), len(request.body))))
				})
				return strings.Replace(s.fetch(s.newClient(client.protocols), client.scheme, target, header, newBody()).summary(),
					client.scheme+"://"+s.host(), "", 1)
			}})
		}
		const line = " " + target + " HTTP/1.1 "
		upload := strings.Repeat("x", 3_000_000)

		add("GET with cookies", "GET"+line+"length= cookie=a=1; b=2 body=0", http.Header{"Cookie": {"a=1; b=2"}},
			func() io.Reader { return nil })
		add("empty POST", "POST"+line+"length=0 cookie= body=0", nil, func() io.Reader { return http.NoBody })
		add("upload", "POST"+line+"length=3000000 cookie= body=3000000", nil, func() io.Reader { return strings.NewReader(upload) })
		add("upload without a length", "POST"+line+"length= cookie= body=3000000", nil,
			func() io.Reader { return io.MultiReader(strings.NewReader(upload)) })

		cells = append(cells, cell{name: client.name + "/50 requests at once", want: "ok:50", measure: func(s *side) string {
			awaitAll := s.newBarrier(50)
			s.serve(0, func(p *peer, request *message) {
				awaitAll()
				respondOK(p, request)
			})
			shared := s.newClient(client.protocols)
			return together(50, func() string { return s.fetch(shared, client.scheme, target, nil, nil).summary() })
		}})
	}

	// The right result is what Go's client reads from the app itself.
	responses := unusualResponses()
	for _, name := range slices.Sorted(maps.Keys(responses)) {
		cells = append(cells, cell{name: "browser/response/" + name, want: tolerated[name], measure: func(s *side) string {
			s.serveOnce(responses[name])
			scheme := "https"
			if s.https == "" {
				scheme = "http"
			}
			return describeResponse(s.fetch(s.newClient(likeBrowser), scheme, target, nil, nil))
		}})
	}

	negotiate := func(address func(*side) string) func(*side) string {
		return func(s *side) string {
			return fmt.Sprint("HTTP/2: ", s.handshake(address(s), s.tlsConfig("h2", "http/1.1")).NegotiatedProtocol == "h2")
		}
	}
	return append(cells,
		cell{name: "browser/protocol", want: "HTTP/2: false", measure: negotiate(func(s *side) string { return s.https })},
		cell{name: "browser/protocol with alpn", app: settings{hasCert: true, bindOptions: "alpn h2,http/1.1"}, want: "HTTP/2: true",
			measure: negotiate(func(s *side) string { return s.service })},
		cell{name: "h2c/upgrade", want: "ok", measure: func(s *side) string {
			s.serve(0, respondOK)
			const offer = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n"
			return s.exchange(s.request("GET", "/", offer, "")).summary()
		}},
	)
}

// grpcCells compares gRPC in each of the ways in which marathon-lb can carry it.
func grpcCells() (cells []cell) {
	for _, way := range []struct {
		name                  string
		app                   settings
		isClientTLS, isOwnTLS bool
	}{
		{"TCP mode", settings{isTCP: true}, false, false},
		{"TCP mode with the app's TLS", settings{isTCP: true}, true, true},
		{"TCP mode with the proxy's TLS", settings{isTCP: true, hasCert: true, bindOptions: "alpn h2"}, true, false},
		{"HTTP mode", settings{serverOptions: "proto h2"}, false, false},
		{"HTTP mode with TLS", settings{hasCert: true, bindOptions: "alpn h2", serverOptions: "proto h2"}, true, false},
	} {
		cells = append(cells, cell{name: "grpc/" + way.name, app: way.app, want: "SERVING [hello] NotFound SERVING NOT_SERVING Canceled",
			measure: func(s *side) string { return measureGRPC(s, way.isClientTLS, way.isOwnTLS) }})
	}
	return cells
}

// measureGRPC returns the results of a call, its trailer, a failed call, two messages of a stream, and the end of the stream in the app.
func measureGRPC(s *side, isClientTLS, isOwnTLS bool) string {
	serverCredentials, clientCredentials := insecure.NewCredentials(), insecure.NewCredentials()
	if isOwnTLS {
		serverCredentials = credentials.NewTLS(s.serverTLSConfig())
	}
	if isClientTLS {
		clientCredentials = credentials.NewTLS(s.tlsConfig())
	}

	streamEnds := make(chan string, 1)
	server := grpc.NewServer(grpc.Creds(serverCredentials),
		grpc.UnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			_ = grpc.SetTrailer(ctx, metadata.MD{"note": metadata.ValueFromIncomingContext(ctx, "note")})
			return handle(ctx, request)
		}),
		grpc.StreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			err := handle(service, stream)
			streamEnds <- status.Code(err).String()
			return err
		}))
	service := health.NewServer()
	grpc_health_v1.RegisterHealthServer(server, service)
	listener := s.listen(0)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	conn, err := grpc.NewClient("passthrough:///"+s.service, grpc.WithTransportCredentials(clientCredentials))
	harness.NoError(s.t, err)
	defer conn.Close()
	client := grpc_health_v1.NewHealthClient(conn)
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(s.ctx, "note", "hello"), s.timeout)
	defer cancel()

	var trailer metadata.MD
	response, err := client.Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.Trailer(&trailer))
	if err != nil {
		return err.Error()
	}
	_, failure := client.Check(ctx, &grpc_health_v1.HealthCheckRequest{Service: "unknown"})

	stream, err := client.Watch(ctx, &grpc_health_v1.HealthCheckRequest{})
	if err != nil {
		return err.Error()
	}
	first, _ := stream.Recv()
	service.SetServingStatus("", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	second, _ := stream.Recv()
	cancel()

	return fmt.Sprintf("%v %v %v %v %v %s", response.GetStatus(), trailer["note"], status.Code(failure), first.GetStatus(),
		second.GetStatus(), s.receive(streamEnds))
}
