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

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
)

const (
	// maxLogSize bounds an output file of a container, as Mesos's logrotate logger does by default; one older file is
	// kept.
	maxLogSize = 10 << 20
	// maxLogPart is the length at which Docker divides a long line.
	maxLogPart = 16 << 10
	// lastLogTimeout bounds how long the output of a container that has ended is asked for.
	lastLogTimeout = time.Minute
	// lastLogSilence is how long the log of a container that has ended may bring nothing new before it is given up: a
	// daemon does not end a log that was asked for at the moment of the exit.
	lastLogSilence = time.Second
	// positionParts and positionBytes are how much is copied before the positions are stored. Docker's log must still
	// have them when the next agent comes.
	positionParts, positionBytes = 10_000, 1 << 20
	// positionSuffix and the name of an output file make that of its logPosition in the checkpoint.
	positionSuffix = ".position.json"
)

// errLogCut is the end of a log that the daemon has not sent to its end.
var errLogCut = errors.New("the log was cut off")

// ownLog is the log in which Docker keeps output until the agent has copied it. Its files are large, as a follower that
// is two of them behind loses output. The driver local keeps bytes that are no UTF-8, but needs endLongLines, which
// cannot work for a terminal.
func ownLog(tty bool) container.LogConfig {
	driver := "local"
	if tty {
		driver = "json-file"
	}
	return container.LogConfig{Type: driver,
		Config: map[string]string{"max-size": "50m", "max-file": "2", "compress": "false"}}
}

// logCopy copies the output of a container from Docker's log into the sandbox. Mesos attaches to the container instead,
// which loses what is written while the daemon or whoever attaches is away.
type logCopy struct {
	runner *dockerRunner
	files  map[byte]*logFile // by the number of the stream
	stop   context.CancelFunc
	ended  chan struct{} // closed when the container has ended
	done   chan struct{} // closed when the log is no longer followed
	parts  atomic.Int64  // that were new
	last   []byte        // the last of them
}

// copyLogs begins to copy. With resume it goes on after the last byte that an earlier agent has copied.
func (r *dockerRunner) copyLogs(resume bool) *logCopy {
	c := &logCopy{runner: r, files: make(map[byte]*logFile), ended: make(chan struct{}),
		done: make(chan struct{})}
	for stream, name := range map[byte]string{1: stdoutName, 2: stderrName} {
		f := &logFile{path: filepath.Join(r.task.sandbox, name), owner: r.task.user, limit: maxLogSize,
			save: func(p logPosition) { r.task.save(name+positionSuffix, p) }}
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
			select { // the container has ended, or the daemon is away
			case <-c.ended:
				return
			case <-ctx.Done():
			case <-time.After(dockerRetryPause):
			}
		}
	}()
	return c
}

// finish copies what is left of a container that has ended. While the daemon is away, it waits, but not for ever.
func (c *logCopy) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastLogTimeout)
	defer cancel()
	// The follower may end its work, as the daemon goes through its whole log for whoever asks anew.
	close(c.ended)
	for seen := int64(-1); seen != c.parts.Load(); {
		seen = c.parts.Load()
		select {
		case <-c.done:
		case <-time.After(lastLogSilence):
		}
	}
	c.stop()
	<-c.done
	for ctx.Err() == nil && !c.complete(ctx) {
		err := c.copy(ctx, false)
		if !errors.Is(err, errLogCut) && !client.IsErrConnectionFailed(err) {
			break
		}
		pause(ctx, dockerRetryPause)
	}
	for _, f := range c.files {
		f.close()
	}
}

// complete tells whether the last part of the log has been copied. The parts of a long line may look alike, so only
// the end of a line counts.
func (c *logCopy) complete(ctx context.Context) (found bool) {
	err := c.read(ctx, container.LogsOptions{Tail: "1"}, func(_ *logFile, part []byte) error {
		found = len(part) < maxLogPart && bytes.Equal(part, c.last)
		return nil
	})
	return found && err == nil
}

// copy copies all output that is new, and with follow that to come.
func (c *logCopy) copy(ctx context.Context, follow bool) error {
	for _, f := range c.files {
		f.begin()
	}
	since := c.files[1].had.At
	if c.files[2].had.At.Before(since) {
		since = c.files[2].had.At
	}
	options := container.LogsOptions{Follow: follow}
	if !since.IsZero() {
		options.Since = since.Format(time.RFC3339Nano)
	}
	unsaved := 0
	return c.read(ctx, options, func(f *logFile, part []byte) error {
		if err := f.add(part); err != nil || !f.past {
			return err
		}
		c.last, unsaved = part, unsaved+len(part)
		if c.parts.Add(1)%positionParts == 0 || unsaved > positionBytes {
			for _, f := range c.files {
				f.savePosition()
			}
			unsaved = 0
		}
		return nil
	})
}

// read hands on each part of the log with the file that it is for.
func (c *logCopy) read(ctx context.Context, options container.LogsOptions, each func(*logFile, []byte) error) error {
	options.ShowStdout, options.ShowStderr, options.Timestamps = true, true, true
	out, err := c.runner.task.agent.docker.ContainerLogs(ctx, c.runner.name, options)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }()
	next := endLongLines()
	if c.runner.TTY {
		next = nextOfTerminal
	}
	in := bufio.NewReaderSize(out, 2*maxLogPart)
	for {
		stream, part, err := next(in)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return errors.Join(errLogCut, err)
		}
		if f := c.files[stream]; f != nil {
			if err := each(f, part); err != nil {
				return err
			}
		}
	}
}

// nextFrame reads a line, or a part of a long one, with the time at its beginning. A header has its stream and length.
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

// endLongLines is nextFrame with the newline that the driver local of Docker 20.10 drops from a line in several parts.
func endLongLines() func(*bufio.Reader) (byte, []byte, error) {
	var within [256]bool // by stream: the last part did not end its line
	return func(in *bufio.Reader) (byte, []byte, error) {
		stream, part, err := nextFrame(in)
		_, text, _ := bytes.Cut(part, []byte(" "))
		open, full := !bytes.HasSuffix(text, []byte("\n")), len(text) >= maxLogPart
		if within[stream] && open && !full {
			part = append(part, '\n')
		}
		within[stream] = open && full
		return stream, part, err
	}
}

// nextOfTerminal is nextFrame for a container with a terminal, whose log has no headers.
func nextOfTerminal(in *bufio.Reader) (stream byte, part []byte, err error) {
	part, err = in.ReadBytes(' ')
	for end := len(part) + maxLogPart; err == nil && len(part) < end; {
		var b byte
		if b, err = in.ReadByte(); err == nil {
			if part = append(part, b); b == '\n' {
				break
			}
		}
	}
	if len(part) > 0 && errors.Is(err, io.EOF) { // the last line has no end
		err = nil
	}
	return 1, part, err
}

// logPosition is a place in the log of a stream: behind the first parts with the time At. All parts of a long line have
// the same time.
type logPosition struct {
	At    time.Time `json:"at"`
	Parts int       `json:"parts"`
	// Size is that of the output file at this place.
	Size int64 `json:"size"`
	// Full is the inode of the output file that ends here. It has to make room for the next one.
	Full uint64 `json:"full"`
}

// logFile is an output file in a sandbox. A stored position and the bytes behind it tell a later agent where to go on.
type logFile struct {
	path  string
	owner account
	limit int64
	save  func(logPosition) // stores a position for a later agent

	file *os.File
	size int64
	last logPosition // after all parts that were read
	skip int64       // bytes after last that the file has already
	// Of the present copy, which reads some parts again:
	had   logPosition // last at its beginning
	again int         // parts of the time had.At that were read again
	past  bool        // all that comes is new
}

// resume goes on with the file of an earlier agent, which has stored the given position.
func (f *logFile) resume(begin logPosition) {
	f.last = logPosition{At: begin.At, Parts: begin.Parts}
	st, err := os.Lstat(f.path)
	if err != nil {
		return
	}
	if inode := st.Sys().(*syscall.Stat_t).Ino; inode == begin.Full {
		if f.makeRoom() == nil {
			_ = f.open() // readers expect a file, even if nothing more comes
		}
		return
	}
	f.size, f.skip = st.Size(), max(0, st.Size()-begin.Size)
}

// savePosition stores how far the log has been read.
func (f *logFile) savePosition() {
	p := f.last
	p.Size = f.size - f.skip
	f.save(p)
}

// begin prepares for a log that is read anew from the time last.At.
func (f *logFile) begin() { f.had, f.again, f.past = f.last, 0, false }

// add appends a part that begins with its time, without the bytes that the file has already.
func (f *logFile) add(part []byte) error {
	stamp, text, _ := bytes.Cut(part, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		at, text = f.last.At, part
	}
	if f.isOld(at) {
		return nil
	}
	if f.skip < int64(len(text)) {
		if err := f.write(text[f.skip:]); err != nil {
			return err
		}
		f.skip = 0
	} else {
		f.skip -= int64(len(text))
	}
	if !at.Equal(f.last.At) {
		f.last = logPosition{At: at}
	}
	f.last.Parts++
	return nil
}

// isOld tells whether an earlier copy has read the part.
func (f *logFile) isOld(at time.Time) bool {
	switch {
	case f.past:
		return false
	case at.Before(f.had.At):
		return true
	case at.Equal(f.had.At) && f.again < f.had.Parts:
		f.again++
		return true
	}
	f.past = true
	return false
}

// write appends to the file. A full file gets the suffix .1 and a new one takes its place.
func (f *logFile) write(text []byte) error {
	if err := f.open(); err != nil {
		return err
	}
	if f.size > 0 && f.size+int64(len(text)) > f.limit && f.skip == 0 {
		st, err := f.file.Stat()
		if err != nil {
			return err
		}
		next := f.last
		next.Full = st.Sys().(*syscall.Stat_t).Ino
		f.save(next) // first: an agent that is killed now leaves the rest to the next one
		f.close()
		if err := f.makeRoom(); err != nil {
			return err
		}
		if err := f.open(); err != nil {
			return err
		}
	}
	n, err := f.file.Write(text)
	f.size += int64(n)
	return err
}

func (f *logFile) makeRoom() error {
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
		_ = os.Remove(f.path) // the task put it there; if it stays, opening says so
	}
	file, err := openOutput(f.path)
	if err != nil {
		return err
	}
	if f.owner.change {
		_ = file.Chown(int(f.owner.uid), int(f.owner.gid))
	}
	st, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return err
	}
	f.file, f.size = file, st.Size()
	return nil
}

func (f *logFile) close() {
	if f.file != nil {
		_ = f.file.Close()
		f.file = nil
	}
}
