package agent

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"stadion/core/ctxtime"
)

const (
	// maxLogSize is the size in bytes at which a container's output file is rotated. It matches the default of the
	// Mesos logrotate logger. One rotated file is kept.
	maxLogSize = 10 << 20
	// maxLogPart is the length in bytes at which Docker splits a long line. In this file, a part is one entry of
	// Docker's log, which is either a whole line or a piece of a split line.
	maxLogPart = 16 << 10
	// finalLogTimeout limits the time spent retrieving the remaining output of an exited container.
	finalLogTimeout = time.Minute
	// finalLogIdleTimeout is how long the log stream of an exited container may be idle before the agent closes it. The
	// timeout is needed because the daemon never closes a stream that was requested just as the container exited.
	finalLogIdleTimeout = time.Second
	// The log positions are saved each time partsPerSave parts or bytesPerSave bytes have been copied. Docker deletes
	// old entries when it rotates its log. Saving frequently ensures that the saved position is still in the log when
	// the next agent starts.
	partsPerSave, bytesPerSave = 10_000, 1 << 20
	// positionSuffix is appended to the name of an output file, such as stdout, to name the checkpoint file that holds
	// its logPosition.
	positionSuffix = ".position.json"
)

// errLogInterrupted means that the log stream broke before the daemon had sent all of it.
var errLogInterrupted = errors.New("the log stream was interrupted")

// defaultLogConfig returns the configuration of Docker's log, which buffers a container's output until the agent has
// copied it. The log files are large, because the agent loses output if it falls two files behind.
//
// The "local" driver is preferred because it preserves bytes that are not valid UTF-8. That driver needs the
// newlineRestorer workaround, which does not work with a terminal. Containers with a terminal therefore use the
// "json-file" driver.
func defaultLogConfig(tty bool) container.LogConfig {
	driver := "local"
	if tty {
		driver = "json-file"
	}
	return container.LogConfig{Type: driver,
		Config: map[string]string{"max-size": "50m", "max-file": "2", "compress": "false"}}
}

// logCopier copies a container's output from Docker's log into the sandbox. Mesos attaches to the container instead.
// This agent does not, because attaching loses output while the daemon or the attached process is down.
type logCopier struct {
	runner   *dockerRunner
	files    map[byte]*logFile // keyed by stream: 1 is stdout, 2 is stderr
	stop     context.CancelFunc
	exited   chan struct{} // closed when the container has exited
	done     chan struct{} // closed when the log is no longer followed
	parts    atomic.Int64  // number of parts copied, excluding duplicates
	lastPart []byte        // the most recently copied part
}

// copyLogs starts copying the container's output. If resume is true, it continues after the last byte that the previous
// agent copied.
func (r *dockerRunner) copyLogs(resume bool) *logCopier {
	c := &logCopier{
		runner: r,
		files:  make(map[byte]*logFile),
		exited: make(chan struct{}),
		done:   make(chan struct{}),
	}
	for stream, name := range map[byte]string{1: stdoutName, 2: stderrName} {
		f := &logFile{
			path:  filepath.Join(r.task.sandbox, name),
			owner: r.task.user,
			limit: maxLogSize,
			save:  func(p logPosition) { r.task.saveCheckpoint(name+positionSuffix, p) },
		}
		if resume {
			var begin logPosition
			_, _ = readJSON(filepath.Join(r.task.checkpointDir, name+positionSuffix), &begin)
			f.resume(begin)
		}
		c.files[stream] = f
	}

	var ctx context.Context
	ctx, c.stop = context.WithCancel(r.task.agent.ctx)
	go func() {
		defer close(c.done)
		for ctx.Err() == nil {
			_ = c.copy(ctx, true)
			select { // the request ended because the container has exited or the daemon is unreachable
			case <-c.exited:
				return
			case <-ctx.Done():
			case <-time.After(dockerRetryInterval):
			}
		}
	}()
	return c
}

// finish copies the remaining output of an exited container. If the daemon is unreachable, it retries until
// finalLogTimeout expires.
func (c *logCopier) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, finalLogTimeout)
	defer cancel()

	// Let the current request finish instead of starting a new request, because the daemon scans the whole log for each
	// request.
	close(c.exited)
	for seen := int64(-1); seen != c.parts.Load(); {
		seen = c.parts.Load()
		select {
		case <-c.done:
		case <-time.After(finalLogIdleTimeout):
		}
	}
	c.stop()
	<-c.done

	for ctx.Err() == nil && !c.isComplete(ctx) {
		err := c.copy(ctx, false)
		if !errors.Is(err, errLogInterrupted) && !client.IsErrConnectionFailed(err) {
			break
		}
		ctxtime.Sleep(ctx, dockerRetryInterval)
	}

	for _, f := range c.files {
		f.close()
	}
}

// isComplete reports whether the whole log has been copied. It requests the last part of the log and compares it with
// the most recently copied part. The parts of a long line can be identical, so a match counts only if the part ends a
// line.
func (c *logCopier) isComplete(ctx context.Context) (found bool) {
	err := c.read(ctx, client.ContainerLogsOptions{Tail: "1"}, func(_ *logFile, part []byte) error {
		found = len(part) < maxLogPart && bytes.Equal(part, c.lastPart)
		return nil
	})
	return found && err == nil
}

// copy copies all output that has not been copied yet. If follow is true, it also streams future output.
func (c *logCopier) copy(ctx context.Context, follow bool) error {
	for _, f := range c.files {
		f.startRequest()
	}

	since := c.files[1].requestStart.At
	if c.files[2].requestStart.At.Before(since) {
		since = c.files[2].requestStart.At
	}
	options := client.ContainerLogsOptions{Follow: follow}
	if !since.IsZero() {
		options.Since = since.Format(time.RFC3339Nano)
	}

	unsaved := 0
	return c.read(ctx, options, func(f *logFile, part []byte) error {
		if err := f.add(part); err != nil || !f.caughtUp {
			return err
		}
		c.lastPart = part
		unsaved += len(part)
		if c.parts.Add(1)%partsPerSave == 0 || unsaved > bytesPerSave {
			for _, f := range c.files {
				f.savePosition()
			}
			unsaved = 0
		}
		return nil
	})
}

// read calls the given function for every part of the log, passing the output file that the part belongs to.
func (c *logCopier) read(ctx context.Context, options client.ContainerLogsOptions,
	handle func(*logFile, []byte) error) error {
	options.ShowStdout, options.ShowStderr, options.Timestamps = true, true, true
	out, err := c.runner.task.agent.docker.ContainerLogs(ctx, c.runner.name, options)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }()

	next := newlineRestorer()
	if c.runner.TTY {
		next = nextTTYFrame
	}
	in := bufio.NewReaderSize(out, 2*maxLogPart)
	for {
		stream, part, err := next(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errors.Join(errLogInterrupted, err)
		}
		if f := c.files[stream]; f != nil {
			if err := handle(f, part); err != nil {
				return err
			}
		}
	}
}

// nextFrame reads one frame of Docker's log stream. A frame starts with a header that holds the stream number and the
// length. The header is followed by one part, which is prefixed with its timestamp.
func nextFrame(in *bufio.Reader) (stream byte, part []byte, err error) {
	var header [8]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return 0, nil, err
	}
	part = make([]byte, binary.BigEndian.Uint32(header[4:]))
	if _, err = io.ReadFull(in, part); err != nil {
		err = io.ErrUnexpectedEOF
	}
	return header[0], part, err
}

// newlineRestorer returns a wrapper around nextFrame that restores the newline at the end of a split line. The "local"
// driver of Docker 20.10 drops that newline.
func newlineRestorer() func(*bufio.Reader) (byte, []byte, error) {
	var midLine [256]bool // per stream: whether the previous part left its line unfinished
	return func(in *bufio.Reader) (byte, []byte, error) {
		stream, part, err := nextFrame(in)
		_, text, _ := bytes.Cut(part, []byte(" "))
		unterminated := !bytes.HasSuffix(text, []byte("\n"))
		full := len(text) >= maxLogPart
		if midLine[stream] && unterminated && !full {
			part = append(part, '\n')
		}
		midLine[stream] = unterminated && full
		return stream, part, err
	}
}

// nextTTYFrame replaces nextFrame for a container with a terminal, whose log has no frame headers.
func nextTTYFrame(in *bufio.Reader) (stream byte, part []byte, err error) {
	part, err = in.ReadBytes(' ')
	for end := len(part) + maxLogPart; err == nil && len(part) < end; {
		var b byte
		b, err = in.ReadByte()
		if err != nil {
			break
		}
		part = append(part, b)
		if b == '\n' {
			break
		}
	}

	if len(part) > 0 && errors.Is(err, io.EOF) { // the last line has no newline
		err = nil
	}
	return 1, part, err
}

// logPosition is a position in the log of one stream. It consists of a timestamp and a count of the parts that have
// been read with that timestamp. The count is needed because all parts of a long line share a timestamp.
type logPosition struct {
	At    time.Time `json:"at"`
	Parts int       `json:"parts"`
	// Size is the size of the output file at this position, in bytes.
	Size int64 `json:"size"`
	// InodeToRotate is the inode number of an output file that reached its size limit at this position and must be rotated. It
	// is 0 if no rotation is pending.
	InodeToRotate uint64 `json:"full"`
}

// logFile is an output file in a sandbox. The file may contain more output than the last saved position covers. A
// restarted agent therefore reads the log from the saved position and skips the bytes that were written to the file
// after that position.
type logFile struct {
	path  string
	owner account
	limit int64
	save  func(logPosition) // saves a position for the next agent

	file      *os.File
	size      int64
	position  logPosition // position after the last part read
	skipBytes int64       // number of bytes after position that are already in the file
	// These fields describe the current log request. A request starts at a timestamp, so it may repeat parts that were
	// already read.
	requestStart logPosition // value of position when the request began
	reread       int         // number of repeated parts with the timestamp requestStart.At
	caughtUp     bool        // true once all further parts are new
}

// resume prepares to append to a file that a previous agent wrote, starting from the position that it saved.
func (f *logFile) resume(saved logPosition) {
	f.position = logPosition{At: saved.At, Parts: saved.Parts}
	st, err := os.Lstat(f.path)
	if err != nil {
		return
	}

	if inode := st.Sys().(*syscall.Stat_t).Ino; inode == saved.InodeToRotate {
		if f.rotate() == nil {
			_ = f.open() // create the new file now, because readers expect it even if no more output arrives
		}
		return
	}

	f.size = st.Size()
	f.skipBytes = max(0, st.Size()-saved.Size)
}

// savePosition stores how far the log has been read.
func (f *logFile) savePosition() {
	p := f.position
	p.Size = f.size - f.skipBytes
	f.save(p)
}

// startRequest prepares to read the log again from the timestamp f.position.At.
func (f *logFile) startRequest() {
	f.requestStart = f.position
	f.reread = 0
	f.caughtUp = false
}

// add appends a timestamp-prefixed part to the file, skipping any bytes that the file already contains.
func (f *logFile) add(part []byte) error {
	timestamp, data, _ := bytes.Cut(part, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(timestamp))
	if err != nil {
		at, data = f.position.At, part
	}
	if f.isDuplicate(at) {
		return nil
	}

	if f.skipBytes < int64(len(data)) {
		if err := f.write(data[f.skipBytes:]); err != nil {
			return err
		}
		f.skipBytes = 0
	} else {
		f.skipBytes -= int64(len(data))
	}

	if !at.Equal(f.position.At) {
		f.position = logPosition{At: at}
	}
	f.position.Parts++
	return nil
}

// isDuplicate reports whether the part with the timestamp at was already read by an earlier request. It must be called
// once for each part, in order.
func (f *logFile) isDuplicate(at time.Time) bool {
	switch {
	case f.caughtUp:
		return false
	case at.Before(f.requestStart.At):
		return true
	case at.Equal(f.requestStart.At) && f.reread < f.requestStart.Parts:
		f.reread++
		return true
	}
	f.caughtUp = true
	return false
}

// write appends data to the file. A full file is first renamed with the suffix .1 and replaced by a new file.
func (f *logFile) write(data []byte) error {
	if err := f.open(); err != nil {
		return err
	}

	if f.size > 0 && f.size+int64(len(data)) > f.limit && f.skipBytes == 0 {
		st, err := f.file.Stat()
		if err != nil {
			return err
		}
		next := f.position
		next.InodeToRotate = st.Sys().(*syscall.Stat_t).Ino
		f.save(next) // Save the position first, so that the next agent completes the rotation if this one is killed.
		f.close()
		if err := f.rotate(); err != nil {
			return err
		}
		if err := f.open(); err != nil {
			return err
		}
	}

	n, err := f.file.Write(data)
	f.size += int64(n)
	return err
}

func (f *logFile) rotate() error {
	if err := os.Rename(f.path, f.path+".1"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func (f *logFile) open() error {
	if f.file != nil {
		return nil
	}

	if st, err := os.Lstat(f.path); err == nil && !st.Mode().IsRegular() {
		// The task has replaced the log file with something other than a regular file. If the removal fails, openOutput
		// reports the problem.
		_ = os.Remove(f.path)
	}
	file, err := openOutput(f.path)
	if err != nil {
		return err
	}
	if f.owner.switchUser {
		_ = file.Chown(int(f.owner.uid), int(f.owner.gid))
	}

	st, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return err
	}
	f.file = file
	f.size = st.Size()
	return nil
}

func (f *logFile) close() {
	if f.file != nil {
		_ = f.file.Close()
		f.file = nil
	}
}
