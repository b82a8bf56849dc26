package handlers

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/events"
	"stadion/marathonapi/render"
)

// stream responds with status 200 and streams the JSON that the callback produces.
func (r *request) stream(write func(*render.Encoder)) error {
	r.Response().Header().Set("Content-Type", typeJSON)
	if err := render.Stream(r.Response(), write); err != nil {
		return fmt.Errorf("encode %s: %w", r.Request().URL.Path, err)
	}
	return nil
}

// respond responds with a value that is small enough to be encoded in memory.
func (r *request) respond(status int, v any) error {
	if err := r.memory().reserveForEncoding(r.ctx, v); err != nil {
		return err
	}
	data, err := core.EncodeJSON(v)
	if err != nil {
		return err
	}

	// Setting Content-Length lets the client recognize the end of the response before the handler returns. If the
	// response is compressed, the compression middleware removes the header.
	r.Response().Header().Set("Content-Length", strconv.Itoa(len(data)))
	return r.Blob(status, typeJSON, data)
}

// respondIfNotModified sets the ETag header for the request's snapshot. If the If-None-Match header contains the same
// tag, it responds with 304 and returns true. The tag identifies a batch, so clients can also use it as the
// Last-Event-ID for /v2/events.
func (r *request) respondIfNotModified() bool {
	tag := `W/"` + events.ID(r.snap.Term, r.snap.Seq, 0) + `"`
	r.Response().Header().Set("ETag", tag)

	for part := range strings.SplitSeq(r.Request().Header.Get("If-None-Match"), ",") {
		if p := strings.TrimSpace(part); p == tag || p == tag[2:] {
			r.Response().WriteHeader(http.StatusNotModified)
			return true
		}
	}
	return false
}
