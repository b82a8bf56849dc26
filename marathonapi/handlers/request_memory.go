package handlers

import (
	"bytes"
	"context"
	"io"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
)

// Requests take their memory from two pools. The size of each pool is the server's memory limit divided by the pool's
// divisor.
const (
	uploadPoolDivisor = 8 // upload pool: holds bodies that have been received or are being received
	workPoolDivisor   = 4 // work pool: used for decoding bodies and encoding responses
)

// Estimates of the memory that a request needs, in bytes.
const (
	uploadCostPerByte = 2 // allows for the growth of the read buffer
	// decodeCostPerByte allows for the copies that decoding, validation, storage, events, the response and auditing need.
	decodeCostPerByte   = 10
	decodeCostPerToken  = 160 // each object member and array element is decoded into a separate value
	responseCostPerByte = 3
	// A request does not use the upload pool if it needs at most maxUnpooledUploadCost, and does not use the work pool if it
	// needs at most maxUnpooledWorkCost. Ordinary requests therefore never wait for large requests.
	maxUnpooledUploadCost = 32 << 10
	maxUnpooledWorkCost   = 256 << 10
)

// requestMemory tracks the memory that one request holds. Receiving a body and processing it use separate pools. If
// there were only one pool, received bodies could fill it and leave no memory to decode any of them.
type requestMemory struct {
	io.ReadCloser // the body

	ctx                  context.Context
	user                 *auth.Actor
	uploads, work        *limits.MemoryPool
	received             int // number of body bytes read so far
	uploadHeld, workHeld int // bytes held in the two pools
}

type requestMemoryKey struct{}

// limitMemory gives each request a requestMemory, and releases the request's memory when the request is complete.
func (s *Server) limitMemory(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		m := &requestMemory{
			ReadCloser: r.Body,
			ctx:        r.Context(),
			user:       auth.ActorFromContext(r.Context()),
			uploads:    s.uploadMemory,
			work:       s.workMemory,
		}
		r = r.WithContext(context.WithValue(r.Context(), requestMemoryKey{}, m))
		r.Body = m
		c.SetRequest(r)

		defer m.release()
		return next(c)
	}
}

// memory returns the requestMemory of the request. The internal API requests that render a UI page share the
// requestMemory of the page request. They pass their own context to its methods, so that they wait without their turn.
func (r *request) memory() *requestMemory {
	m, _ := r.Request().Context().Value(requestMemoryKey{}).(*requestMemory)
	return m
}

// Read reads the body and reserves memory as the data arrives. It ignores Content-Length, so that a client cannot tie
// up memory by announcing a large body that it never sends.
func (m *requestMemory) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	m.received += n

	if needed := uploadCostPerByte*m.received - maxUnpooledUploadCost - m.uploadHeld; needed > 0 {
		if reserveErr := m.reserve(m.ctx, m.uploads, &m.uploadHeld, needed); reserveErr != nil {
			return 0, reserveErr
		}
	}
	return n, err
}

// reserveForDecoding waits until there is memory to decode and process a JSON body.
func (m *requestMemory) reserveForDecoding(ctx context.Context, body []byte) error {
	tokens := 0
	for _, separator := range []byte(",:[{") {
		tokens += bytes.Count(body, []byte{separator})
	}
	return m.reserveForWork(ctx, decodeCostPerByte*len(body)+decodeCostPerToken*tokens)
}

// reserveForWork waits until the request holds the given number of bytes in the work pool, unless that number is small.
func (m *requestMemory) reserveForWork(ctx context.Context, cost int) error {
	if m == nil || cost <= max(maxUnpooledWorkCost, m.workHeld) {
		return nil
	}
	return m.reserve(ctx, m.work, &m.workHeld, cost-m.workHeld)
}

// reserve acquires additional bytes from a pool. It adds them to *held, which is the amount that the request holds in
// that pool.
func (m *requestMemory) reserve(ctx context.Context, pool *limits.MemoryPool, held *int, bytes int) error {
	if limit := pool.LimitFor(m.user); *held+bytes > limit {
		return core.Errorf(core.TooLarge, "The request needs more than the %d MiB of memory that the server can give "+
			"it. Split it into smaller requests, or give the server more memory.", limit>>20)
	}

	ctx, cancel := context.WithTimeout(ctx, limits.MemoryWaitTimeout)
	defer cancel()
	if err := pool.Acquire(ctx, m.user, bytes); err != nil {
		return err
	}
	*held += bytes
	return nil
}

// reserveForEncoding waits until there is memory to encode a response. It has no timeout, because the request may
// already have made a change whose result must be reported. It fails only if the client disconnects.
func (m *requestMemory) reserveForEncoding(ctx context.Context, response any) error {
	if m == nil || m.workHeld > 0 {
		return nil
	}
	cost := responseCostPerByte * core.Footprint(response)
	if cost <= maxUnpooledWorkCost {
		return nil
	}

	cost = min(cost, m.work.LimitFor(m.user))
	if err := m.work.Acquire(ctx, m.user, cost); err != nil {
		return err
	}
	m.workHeld = cost
	return nil
}

func (m *requestMemory) release() {
	if record := auth.AuditRecordFrom(m.ctx); record != nil && m.workHeld > 0 {
		// Build the audit entries before releasing the memory, because building them compares the definitions, which
		// also needs much memory if the definitions are large.
		record.Collect()
	}
	m.uploads.Release(m.user, m.uploadHeld)
	m.work.Release(m.user, m.workHeld)
}
