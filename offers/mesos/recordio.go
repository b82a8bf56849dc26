package mesos

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

var errBadFrame = errors.New("RecordIO: malformed frame")

// recordReader reads RecordIO frames, which consist of a decimal length, a newline and that many bytes. It rejects an
// oversized frame before allocating memory for it.
type recordReader struct {
	in  *bufio.Reader
	buf []byte
	max int
}

func newRecordReader(r io.Reader, maxSize int) *recordReader {
	return &recordReader{in: bufio.NewReaderSize(r, 64<<10), max: maxSize}
}

// next returns the next frame, which is valid until the following call. It returns io.EOF if the input ends between
// frames, and io.ErrUnexpectedEOF if it ends within one.
func (r *recordReader) next() ([]byte, error) {
	n, err := r.readLength()
	if err != nil {
		return nil, err
	}

	if cap(r.buf) > maxReusedBuffer && n <= maxReusedBuffer {
		r.buf = nil
	}
	r.buf = r.buf[:0]

	// Grow the buffer as bytes arrive instead of trusting the announced length.
	for len(r.buf) < n {
		step := min(n-len(r.buf), max(len(r.buf), 64<<10))
		offset := len(r.buf)
		if cap(r.buf) < offset+step {
			bigger := make([]byte, offset, offset+step)
			copy(bigger, r.buf)
			r.buf = bigger
		}
		r.buf = r.buf[:offset+step]
		if _, err := io.ReadFull(r.in, r.buf[offset:]); err != nil {
			return nil, unexpectedEOF(err)
		}
	}
	return r.buf, nil
}

func (r *recordReader) readLength() (int, error) {
	n := 0
	for digits := 0; ; digits++ {
		c, err := r.in.ReadByte()
		if err != nil {
			if digits > 0 {
				err = unexpectedEOF(err)
			}
			return 0, err
		}

		if c == '\n' && digits > 0 {
			return n, nil
		}
		if c < '0' || c > '9' {
			return 0, fmt.Errorf("%w: unexpected byte %q in the length prefix", errBadFrame, c)
		}

		n = n*10 + int(c-'0')
		if n > r.max {
			return 0, fmt.Errorf("%w: longer than %d bytes", errBadFrame, r.max)
		}
		if digits >= 20 {
			return 0, fmt.Errorf("%w: length prefix has more than 20 digits", errBadFrame)
		}
	}
}

// unexpectedEOF converts io.EOF to io.ErrUnexpectedEOF, for reads within a frame.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
