package s3

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"stadion/core/dial"
	"stadion/core/outbound"
)

const (
	connectTimeout = 30 * time.Second
	headerTimeout  = time.Minute
	// maxReplyBytes limits a response other than an object. A page of a listing has at most 1000 keys of 1 KiB, which may be escaped.
	maxReplyBytes = 8 << 20
)

// transport outlives the clients, so that the next operation respects a pause too.
var transport = &outbound.Transport{IsPerURL: true, AwaitsPauses: true, Next: &http.Transport{
	Proxy:                 http.ProxyFromEnvironment,
	DialContext:           dial.Dialer{Timeout: connectTimeout}.DialContext,
	TLSHandshakeTimeout:   connectTimeout,
	ResponseHeaderTimeout: headerTimeout,
	DisableKeepAlives:     true, // Operations are rare.
	DisableCompression:    true, // An object must arrive as it is stored.
}}

// replyChecker limits the responses that the library reads whole. It also rejects a proxy's page, which the library would take for
// an empty listing.
type replyChecker struct{ next http.RoundTripper }

func (t replyChecker) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}

	isOK, isListing := response.StatusCode == http.StatusOK, request.URL.Query().Has("list-type")
	if isOK && isListing && strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
		_ = response.Body.Close()
		return nil, errNotFromS3
	}

	isObject := isOK && !isListing && response.Header.Get("Last-Modified") != ""
	if !isObject {
		response.Body = http.MaxBytesReader(nil, response.Body, maxReplyBytes)
	}
	return response, nil
}

var errNotFromS3 = errors.New("the response does not come from S3; check AWS_ENDPOINT_URL and any proxy in between")
