package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

const (
	// fetchTimeout limits the total time for fetching the URIs of one task.
	fetchTimeout = 10 * time.Minute
	// fetchHeaderTimeout limits the wait for the response headers of a request.
	fetchHeaderTimeout = 60 * time.Second
)

// fetch downloads a command's URIs into the sandbox one at a time, and extracts each file or marks it executable as
// requested. There is no fetcher cache, so the cache field is ignored.
func (t *task) fetch(uris []mesos.CommandInfo_URI) error {
	ctx, cancel := context.WithTimeout(t.launchCtx, fetchTimeout)
	defer cancel()
	select {
	case t.agent.fetches <- struct{}{}:
		defer func() { <-t.agent.fetches }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, u := range uris {
		if err := fetchURI(ctx, t.sandbox, u); err != nil {
			return fmt.Errorf("fetching '%s': %w", u.Value, err)
		}
	}
	return t.user.chownTree(t.sandbox)
}

// FetchMain runs the fetcher as a standalone program, for engines that have no fetcher, and returns the exit code. args
// holds a directory and a list of URIs in Mesos JSON format. The fetched files are readable by all users.
func FetchMain(args []string) int {
	if err := fetchInto(args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func fetchInto(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("want a directory and a list of URIs, got %d arguments", len(args))
	}
	var list []mesos.CommandInfo_URI
	if err := json.Unmarshal([]byte(args[1]), &list); err != nil {
		return fmt.Errorf("reading the list of URIs: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	for _, u := range list {
		if err := fetchURI(ctx, args[0], u); err != nil {
			return fmt.Errorf("fetching '%s': %w", u.Value, err)
		}
	}
	return filepath.WalkDir(args[0], func(path string, e os.DirEntry, err error) error {
		if err != nil || path == args[0] || e.Type() == os.ModeSymlink {
			return err
		}
		st, err := e.Info()
		if err != nil {
			return err
		}
		mode := st.Mode().Perm() | 0o444
		if e.IsDir() || mode&0o100 != 0 {
			mode |= 0o111
		}
		return os.Chmod(path, mode)
	})
}

// fetchURI downloads one URI into the sandbox.
func fetchURI(ctx context.Context, sandbox string, u mesos.CommandInfo_URI) error {
	name, err := outputName(u)
	if err != nil {
		return err
	}
	target := filepath.Join(sandbox, name)
	if err := os.MkdirAll(filepath.Dir(target), dirMode); err != nil {
		return err
	}
	if err := download(ctx, u.Value, target); err != nil {
		return err
	}
	if u.Executable != nil && *u.Executable {
		st, err := os.Stat(target)
		if err != nil {
			return err
		}
		return os.Chmod(target, st.Mode()|0o111)
	}
	if u.Extract != nil && !*u.Extract {
		return nil
	}
	return extract(ctx, target, sandbox)
}

// outputName returns the sandbox file name for a URI: its output_file, or else the last element of its path.
func outputName(u mesos.CommandInfo_URI) (string, error) {
	if out := u.GetOutputFile(); out != "" {
		if !filepath.IsLocal(out) || filepath.Clean(out) == "." {
			return "", fmt.Errorf("output file %q leaves the sandbox", out)
		}
		return out, nil
	}
	p := u.Value
	if strings.Contains(p, "://") {
		parsed, err := url.Parse(p)
		if err != nil {
			return "", fmt.Errorf("malformed URI: %w", err)
		}
		p = parsed.Path
	}
	name := path.Base(p)
	if err := checkPathPart("URI without file name:", name); err != nil {
		return "", err
	}
	return name, nil
}

// download copies the source to the target file.
func download(ctx context.Context, source, target string) error {
	scheme, rest, ok := strings.Cut(source, "://")
	switch {
	case !ok && filepath.IsAbs(source):
		return copyLocal(ctx, source, target)
	case !ok:
		return errors.New("relative paths are not supported")
	case scheme == "file":
		rest = strings.TrimPrefix(rest, "localhost")
		if !filepath.IsAbs(rest) {
			return errors.New("a file URI needs an absolute path")
		}
		return copyLocal(ctx, rest, target)
	case scheme == "http" || scheme == "https":
		return copyHTTP(ctx, source, target)
	}
	return fmt.Errorf("URIs of type %q are not supported", scheme)
}

func copyLocal(ctx context.Context, source, target string) error {
	in, err := os.Open(source)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	st, err := in.Stat()
	if err != nil {
		return err
	}
	if !st.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file", source)
	}
	return writeFile(ctx, target, in, st.Mode().Perm())
}

func copyHTTP(ctx context.Context, source, target string) error {
	client := http.Client{Transport: &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DisableKeepAlives:     true,
		DisableCompression:    true, // do not decompress archives in transit
		ResponseHeaderTimeout: fetchHeaderTimeout,
	}}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, source, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("unexpected HTTP response %q", resp.Status)
	}
	return writeFile(ctx, target, resp.Body, 0o644)
}

// writeFile creates target with the content of in. An existing file is replaced, and a symbolic link is not followed.
func writeFile(ctx context.Context, target string, in io.Reader, mode os.FileMode) error {
	if err := os.Remove(target); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	out, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode|0o200)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, contextReader{ctx, in})
	return errors.Join(err, out.Close())
}

// contextReader is a reader that fails once its context is canceled.
type contextReader struct {
	ctx context.Context
	in  io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.in.Read(p)
}
