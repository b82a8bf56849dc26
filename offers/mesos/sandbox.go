package mesos

import (
	"context"
	"io"
	"math"
	"net/http"
	"path"
	"syscall"
	"time"

	"github.com/mesos/mesos-go/api/v1/lib/agent"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	maxReadBytes = 64 << 10               // maximum number of bytes that an agent returns per read
	pollInterval = 250 * time.Millisecond // interval for polling a log; agents do not report file growth
)

// sandbox is the directory of a task on its agent.
type sandbox struct {
	agent         endpoint
	dir           string
	sharedVolumes map[string]string // see inspect.Task
	isHidden      func() bool       // see Config.IsSandboxHidden
}

// agentPath returns the path under which the agent serves a file of the sandbox. A pod's shared volumes are mounted or
// linked into the sandbox, and the agent follows neither, so their files are read from the executor's sandbox.
func (s sandbox) agentPath(file string) string {
	for dir := file; path.Dir(dir) != dir; dir = path.Dir(dir) {
		if volume, isShared := s.sharedVolumes[dir]; isShared {
			return path.Join(s.dir, "../..", volume, file[len(dir):])
		}
	}
	return path.Join(s.dir, file)
}

// findSandbox locates the sandbox of a task. It uses the virtual path of the executor's latest run, which stays valid
// until the agent deletes the sandbox. It does not use the agent's list of executors, because a finished executor
// disappears from that list long before its sandbox is deleted.
func (d *Driver) findSandbox(ctx context.Context, t inspect.Task) (s sandbox, err error) {
	m, framework, err := d.leadingMaster()
	if err != nil {
		return s, err
	}
	if s.agent, err = m.agentEndpoint(ctx, t.AgentID); err != nil {
		return s, err
	}
	s.sharedVolumes = t.SharedVolumes
	s.isHidden = func() bool { return d.cfg.IsSandboxHidden != nil && d.cfg.IsSandboxHidden(t.ID) }

	executors, isGroup := offers.ExecutorIDs(t.ID)
	for _, id := range executors {
		s.dir = path.Join("/frameworks", framework, "executors", id, "runs/latest")
		if isGroup {
			s.dir = path.Join(s.dir, "tasks", string(t.ID))
		}

		// Test whether the directory exists by reading it as a file, which is cheaper than listing its entries. The
		// agent responds with 400 for an existing directory and with 404 otherwise.
		_, _, err := s.read(ctx, "/", 0, 0)
		if hasStatus(err, http.StatusBadRequest) {
			return s, nil
		}
		if !hasStatus(err, http.StatusNotFound) {
			return s, err
		}
	}
	return s, core.Errorf(core.NotFound,
		"The agent has no sandbox for this task. The task has not started, or its sandbox was removed.")
}

// read returns a part of a file and the total size of the file.
func (s sandbox) read(ctx context.Context, file string, offset, length int64) ([]byte, int64, error) {
	request := &agent.Call_ReadFile{Path: s.agentPath(file), Offset: uint64(offset), Length: new(uint64(length))}
	var resp agent.Response
	err := s.agent.call(ctx, &agent.Call{Type: agent.Call_READ_FILE, ReadFile: request}, &resp)
	if err == nil && resp.ReadFile == nil {
		err = errIncompleteResponse
	}
	if s.isHidden() {
		return nil, 0, err
	}
	return resp.ReadFile.GetData(), int64(resp.ReadFile.GetSize_()), err
}

// copyFile copies a file to w, starting at offset, and returns the offset at which to continue. It does not copy data
// that is appended after its first read. If the file is shorter than offset, copyFile assumes that the file was rotated
// and returns 0.
func (s sandbox) copyFile(ctx context.Context, w io.Writer, file string, offset int64) (int64, error) {
	for end := int64(math.MaxInt64); offset < end; {
		data, size, err := s.read(ctx, file, offset, min(maxReadBytes, end-offset))
		if err != nil {
			return offset, err
		}
		if size < offset {
			return 0, nil
		}
		if len(data) == 0 {
			return offset, nil
		}

		if _, err := w.Write(data); err != nil {
			return offset, err
		}
		offset += int64(len(data))
		end = min(end, size)
	}
	return offset, nil
}

// Log copies the sandbox's stdout and stderr to w, including their rotated files. They also contain the output of Docker containers.
// The lines have no timestamps, so the two files cannot be merged in chronological order. Log therefore writes the existing
// content of one file and then that of the other.
func (d *Driver) Log(ctx context.Context, t inspect.Task, o inspect.LogOptions, w io.Writer) error {
	if o.Since != 0 {
		return core.Errorf(core.BadRequest, "Mesos stores logs without timestamps, so lines cannot be selected by time. "+
			"Select the last lines with --tail instead.")
	}

	s, err := d.findSandbox(ctx, t)
	if err != nil {
		return err
	}

	tails := make([]logTail, len(o.Streams))
	for i, stream := range o.Streams {
		if tails[i], err = s.findTail(ctx, stream, o.Tail); err != nil {
			return toNotFound(err, "file", "/"+stream)
		}
		if tails[i].mayLackLines && o.OnRotated != nil {
			o.OnRotated()
		}
	}

	if _, err := w.Write(nil); err != nil {
		return err
	}

	out := &mergedLog{w: w}
	offsets := make([]int64, len(o.Streams))
	for isFirst := true; ; isFirst = false {
		more := o.Follow != nil && o.Follow() // checked before reading, so that the final output is not missed
		for i, stream := range o.Streams {
			out.file = stream
			if isFirst {
				offsets[i], err = s.copyTail(ctx, out, tails[i])
			} else {
				offsets[i], err = s.copyNewOutput(ctx, out, stream, offsets[i])
			}
			if err != nil {
				return err
			}
		}
		if !more {
			return nil
		}

		if !ctxtime.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// mergedLog writes the output of several files to w. It inserts a newline where needed, so that no line contains output
// from two files.
type mergedLog struct {
	w             io.Writer
	file          string // the file that is being copied
	partialLineOf string // the file whose last line is incomplete; empty after a newline
}

func (m *mergedLog) Write(data []byte) (int, error) {
	if m.partialLineOf != "" && m.partialLineOf != m.file {
		if _, err := io.WriteString(m.w, "\n"); err != nil {
			return 0, err
		}
	}

	m.partialLineOf = m.file
	if data[len(data)-1] == '\n' {
		m.partialLineOf = ""
	}
	return m.w.Write(data)
}

// toNotFound converts err to a not-found error if the agent has rejected the path with 404 or 400. The agent responds
// with 400 for a link that leads out of the sandbox.
func toNotFound(err error, kind, path string) error {
	if hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusBadRequest) {
		return inspect.NotFoundError(kind, path)
	}
	return err
}

// Files lists a directory in the sandbox of a task.
func (d *Driver) Files(ctx context.Context, t inspect.Task, dir string) ([]core.File, error) {
	s, err := d.findSandbox(ctx, t)
	if err != nil {
		return nil, err
	}
	return s.list(ctx, dir)
}

func (s sandbox) list(ctx context.Context, dir string) ([]core.File, error) {
	var resp agent.Response
	request := &agent.Call_ListFiles{Path: s.agentPath(dir)}
	err := s.agent.call(ctx, &agent.Call{Type: agent.Call_LIST_FILES, ListFiles: request}, &resp)
	if err == nil && resp.ListFiles == nil {
		err = errIncompleteResponse
	}

	var out []core.File
	for _, f := range resp.ListFiles.GetFileInfos() {
		out = append(out, core.File{
			Name:     path.Base(f.Path),
			Dir:      f.GetMode()&syscall.S_IFMT == syscall.S_IFDIR,
			Size:     int64(f.GetSize_()),
			Modified: core.Timestamp(f.Mtime.GetNanoseconds() / 1e6),
		})
	}
	return out, toNotFound(err, "directory", dir)
}

// Download copies a file from the sandbox of a task to w.
func (d *Driver) Download(ctx context.Context, t inspect.Task, file string, w io.Writer) error {
	s, err := d.findSandbox(ctx, t)
	if err != nil {
		return err
	}
	_, err = s.copyFile(ctx, w, file, 0)
	return toNotFound(err, "file", file)
}
