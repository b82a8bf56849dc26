package proxy

import (
	"crypto/tls"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// T-45: Calls, errors and streams pass between a real gRPC client and server, with and without TLS.
func TestGRPC(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := grpc.NewServer()
	service := health.NewServer()
	pb.RegisterHealthServer(server, service)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	b := backendOf("web", targetAt("a", listener.Addr().String()))
	b.Scheme = "h2c"
	f := start(t, tableOf(b))
	for kind, security := range map[Kind]credentials.TransportCredentials{
		KindHTTP: insecure.NewCredentials(), KindHTTPS: credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}),
	} {
		conn := must(grpc.NewClient(f.Addr(kind).String(), grpc.WithTransportCredentials(security), grpc.WithAuthority("web")))
		client := pb.NewHealthClient(conn)
		service.Resume()
		request := &pb.HealthCheckRequest{}
		expect(t, "result of a call", must(client.Check(t.Context(), request)).Status, pb.HealthCheckResponse_SERVING)
		_, err := client.Check(t.Context(), &pb.HealthCheckRequest{Service: "unknown"})
		expect(t, "code of a failed call", status.Code(err), codes.NotFound)
		stream := must(client.Watch(t.Context(), request))
		expect(t, "first message", must(stream.Recv()).Status, pb.HealthCheckResponse_SERVING)
		service.Shutdown()
		expect(t, "second message", must(stream.Recv()).Status, pb.HealthCheckResponse_NOT_SERVING)
		_ = conn.Close()
	}
}
