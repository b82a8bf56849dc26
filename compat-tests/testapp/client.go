package testapp

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
)

// DefaultTimeout is the timeout of a request that sets none.
const DefaultTimeout = time.Minute

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: maxInFlight}}

// Request is a request to the app.
type Request struct {
	URL     string
	Host    string
	Cookie  string
	Timeout time.Duration
}

// Result is what a client has received.
type Result struct {
	Err     error  // nil only for a complete and successful response
	Status  int    // 0 without an HTTP response
	Version string // empty if no instance has responded
	Agent   string // the host of the instance, after a successful HTTP response
	Cookie  string // the cookie that the response sets, as NAME=VALUE

	// A Load sets these fields.
	SentAt   time.Time
	Duration time.Duration
}

// Send sends the request over HTTP. Every third value of n results in a POST, which a proxy cannot safely repeat.
func (r Request) Send(n int) Result {
	method, payload := http.MethodGet, ""
	if n%3 == 0 {
		method, payload = http.MethodPost, fmt.Sprint("order-", n)
	}

	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(r.Timeout, DefaultTimeout))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, r.URL, strings.NewReader(payload))
	if err != nil {
		return Result{Err: err}
	}
	request.Host = r.Host
	if r.Cookie != "" {
		request.Header.Set("Cookie", r.Cookie)
	}

	response, err := httpClient.Do(request)
	if err != nil {
		return Result{Err: err}
	}
	return ReadResult(response, payload)
}

// ReadResult reads and closes the response to a request whose body was payload.
func ReadResult(response *http.Response, payload string) Result {
	defer response.Body.Close()
	result := Result{Status: response.StatusCode, Version: response.Header.Get(versionHeader)}
	result.Cookie, _, _ = strings.Cut(response.Header.Get("Set-Cookie"), ";")

	body, err := io.ReadAll(response.Body)
	fields := strings.Split(strings.TrimRight(string(body), "\n"), " ")
	switch {
	case err != nil:
		result.Err = fmt.Errorf("read the response: %w", err)
	case result.Status != http.StatusOK || len(fields) != 3 || fields[2] != payload:
		result.Err = fmt.Errorf("status %d for the payload %q: %q", result.Status, payload, body)
	default:
		result.Agent = fields[1]
	}
	return result
}

// Call sends the request as a gRPC call. The connection takes the place of the URL and the host.
func (r Request) Call(connection *grpc.ClientConn) Result {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(r.Timeout, DefaultTimeout))
	defer cancel()
	if r.Cookie != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "cookie", r.Cookie)
	}

	var header metadata.MD
	_, err := grpc_health_v1.NewHealthClient(connection).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.Header(&header))
	cookie, _, _ := strings.Cut(strings.Join(header.Get("set-cookie"), ";"), ";")
	return Result{Err: err, Version: strings.Join(header.Get(versionHeader), ""), Cookie: cookie}
}
