package minimesos

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

// maxReadBytes is the maximum number of bytes in one /files/read response. It is 16 pages, as in Mesos.
const maxReadBytes = 16 * 4096

// fileHandler returns a handler that resolves the requested sandbox path and passes it to the given function. Mesos
// serves sandbox files only on agents, but in minimesos the master also serves the files of all agents.
func (c *Cluster) fileHandler(
	serve func(w http.ResponseWriter, r *http.Request, virtual, hostPath string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		virtual := r.FormValue("path")
		if virtual == "" {
			badRequest("Expecting 'path=value' in query.\n").write(w)
			return
		}

		hostPath := c.sandboxPath(virtual)
		if hostPath == "" {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.WriteHeader(http.StatusNotFound)
			return
		}
		serve(w, r, virtual, hostPath)
	}
}

// sandboxPath maps a requested path to a path on disk, or returns "" if it is not in a sandbox. It accepts real paths
// and virtual paths of the form /frameworks/<id>/executors/<id>/runs/latest.
func (c *Cluster) sandboxPath(path string) string {
	path = filepath.Clean("/" + path)

	c.mu.Lock()
	var roots []string
	for _, n := range c.nodes {
		if n.dir == "" {
			continue
		}
		if dir, err := filepath.Abs(n.dir); err == nil {
			roots = append(roots, dir)
		}
	}
	c.mu.Unlock()

	for _, root := range roots {
		candidates := []string{path}
		if strings.HasPrefix(path, "/frameworks/") {
			candidates, _ = filepath.Glob(filepath.Join(root, "slaves", "*"))
			for i := range candidates {
				candidates[i] += path
			}
		}
		for _, p := range candidates {
			if isInSandbox(filepath.Join(root, "slaves"), p) {
				return p
			}
		}
	}
	return ""
}

// runDirPattern matches an executor's sandbox in a path relative to the slaves directory.
var runDirPattern = regexp.MustCompile(`^/[^/]+/frameworks/[^/]+/executors/[^/]+/runs/[^/]+`)

// isInSandbox reports whether the path p exists in a sandbox under root. It resolves symbolic links and returns false
// if they lead out of that sandbox, because a link must not expose the files of the host or of other tasks.
func isInSandbox(root, p string) bool {
	rest, below := strings.CutPrefix(p, root)
	if !below || !runDirPattern.MatchString(rest) {
		return false
	}

	sandbox, err := filepath.EvalSymlinks(root + runDirPattern.FindString(rest))
	if err != nil {
		return false
	}
	resolved, err := filepath.EvalSymlinks(p)
	return err == nil && strings.HasPrefix(resolved+"/", sandbox+"/")
}

// readFile serves /files/read. If the offset is omitted or -1, it returns only the file size.
func readFile(w http.ResponseWriter, r *http.Request, _, path string) {
	intParam := func(name string) (int64, bool) {
		text := r.FormValue(name)
		if text == "" {
			return -1, true
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			badRequest("Failed to parse %s: Failed to convert '%s' to number.\n", name, text).write(w)
			return 0, false
		}
		return n, true
	}

	offset, ok := intParam("offset")
	if !ok {
		return
	}
	length, ok := intParam("length")
	if !ok {
		return
	}
	if offset < -1 {
		badRequest("Negative offset provided: %d.\n", offset).write(w)
		return
	}

	data, size, err := readChunk(path, offset, length)
	if errors.Is(err, syscall.EISDIR) {
		badRequest("Cannot read a directory.\n").write(w)
		return
	}
	if err != nil {
		writeText(w, http.StatusInternalServerError, err.Error())
		return
	}

	if offset == -1 {
		writeJSON(w, r, object{"data": "", "offset": size})
		return
	}
	writeJSON(w, r, object{"data": string(data), "offset": offset})
}

// readChunk reads up to length bytes at offset and returns them with the file size. A length of -1 means maxReadBytes.
func readChunk(path string, offset, length int64) ([]byte, int64, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // do not block on a named pipe
	if err != nil {
		return nil, 0, fmt.Errorf("open %s: %w", path, err)
	}
	defer f.Close() //nolint:errcheck // nothing was written

	info, err := f.Stat()
	if err != nil {
		return nil, 0, fmt.Errorf("stat %s: %w", path, err)
	}
	if info.IsDir() {
		return nil, 0, syscall.EISDIR
	}
	if offset < 0 || offset >= info.Size() {
		return nil, info.Size(), nil
	}

	if length < 0 || length > maxReadBytes {
		length = maxReadBytes
	}
	data := make([]byte, min(length, info.Size()-offset))
	n, err := f.ReadAt(data, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, fmt.Errorf("read %s: %w", path, err)
	}
	return data[:n], info.Size(), nil
}

func browseFiles(w http.ResponseWriter, r *http.Request, virtual, path string) {
	entries, err := os.ReadDir(path)
	if err != nil {
		w.WriteHeader(http.StatusNotFound)
		return
	}

	out := []object{}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			continue // the file was removed after the listing
		}

		entry := object{
			"path":  filepath.Join(virtual, e.Name()),
			"size":  info.Size(),
			"mode":  formatMode(info.Mode()),
			"mtime": float64(info.ModTime().Unix()),
			"nlink": 1,
			"uid":   "root",
			"gid":   "root",
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			entry["nlink"] = st.Nlink
			entry["uid"] = userName(st.Uid)
			entry["gid"] = groupName(st.Gid)
		}
		out = append(out, entry)
	}
	writeJSON(w, r, out)
}

// formatMode formats a file mode as ls does.
func formatMode(m os.FileMode) string {
	kind := "-"
	switch {
	case m.IsDir():
		kind = "d"
	case m&os.ModeSymlink != 0:
		kind = "l"
	}
	return kind + m.Perm().String()[1:]
}

func userName(id uint32) string {
	text := strconv.FormatUint(uint64(id), 10)
	if u, err := user.LookupId(text); err == nil {
		return u.Username
	}
	return text
}

func groupName(id uint32) string {
	text := strconv.FormatUint(uint64(id), 10)
	if g, err := user.LookupGroupId(text); err == nil {
		return g.Name
	}
	return text
}

func downloadFile(w http.ResponseWriter, r *http.Request, _, path string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment; filename="+filepath.Base(path))
	http.ServeFile(w, r, path)
}
