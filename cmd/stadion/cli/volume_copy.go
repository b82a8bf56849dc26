package cli

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"path"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
)

// scriptRunner runs a shell script on an agent or in a container, and returns an error unless the script succeeds. The
// input and the output may be nil.
type scriptRunner func(ctx context.Context, script string, in io.Reader, out io.Writer) error

// remoteDir is a directory on an agent or in a container.
type remoteDir struct {
	run   scriptRunner
	enter string // a shell command that changes to the directory
}

// runInside runs a script in the directory. The script stops at the first command that fails.
func (d remoteDir) runInside(ctx context.Context, script string, in io.Reader, out io.Writer) error {
	return d.run(ctx, "set -e\n"+d.enter+"\n"+script+"\n", in, out)
}

// agentRunner returns a runner that executes scripts on an agent. The runner appends "sh" to a command such as "ssh
// {host} sudo". It sends the script to the standard input of that shell, so that the script needs no quoting for ssh.
// Because the standard input is used for the script, the runner ignores its "in" argument.
func agentRunner(command, host string) scriptRunner {
	args := append(strings.Fields(command), "sh")
	for n := range args {
		args[n] = strings.ReplaceAll(args[n], "{host}", host)
	}

	return func(ctx context.Context, script string, _ io.Reader, out io.Writer) error {
		if strings.HasPrefix(host, "-") {
			return fmt.Errorf("%q is not a valid host name", host)
		}

		var stderr messageBuffer
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Stdin = strings.NewReader(script)
		cmd.Stdout = out
		cmd.Stderr = &stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, stderr.text())
		}
		return nil
	}
}

// taskRunner returns a runner for the container of an instance.
func taskRunner(api *client.Client, instance core.InstanceID) scriptRunner {
	return func(ctx context.Context, script string, in io.Reader, out io.Writer) error {
		var stderr messageBuffer
		code, err := api.Exec(ctx, client.TaskRef{ID: string(instance)},
			core.Process{Command: []string{"sh", "-c", script}, Stdin: in, Stdout: out, Stderr: &stderr})
		if err == nil && code != 0 {
			err = fmt.Errorf("exit status %d: %s", code, stderr.text())
		}
		return err
	}
}

// maxMessageBytes is the maximum number of bytes of a script's output that are kept for an error message.
const maxMessageBytes = 2048

// messageBuffer keeps the first maxMessageBytes bytes that are written to it.
type messageBuffer struct{ data []byte }

func (b *messageBuffer) Write(p []byte) (int, error) {
	b.data = append(b.data, p[:min(len(p), maxMessageBytes-len(b.data))]...)
	return len(p), nil
}

func (b *messageBuffer) text() string { return string(bytes.TrimSpace(b.data)) }

// permissionBits selects the part of a file's mode that chmod sets.
const permissionBits = 0o7777

// fileEntry holds the properties of a file, directory or link that a copy must preserve.
type fileEntry struct {
	kind     byte // a type flag of package tar
	mode     int64
	uid, gid int
	size     int64 // bytes; 0 unless it is a regular file
	link     string
	checksum string // SHA-256 in hexadecimal; empty unless it is a regular file
}

func (e fileEntry) String() string {
	return fmt.Sprintf("type %c, mode %04o, owner %d:%d, %d bytes, SHA-256 %.8q, link %q", e.kind, e.mode, e.uid, e.gid, e.size,
		e.checksum, e.link)
}

// fileList maps the relative path of each entry in a directory tree to its properties. The root has the path ".".
type fileList map[string]fileEntry

// readFileList lists the entries of a tar archive and reads r to its end. It does not hold the contents of any file in
// memory.
//
// A hard link gets the same properties as the file that it links to. The order of the directory entries determines
// which name tar stores as the file and which as the link, and that order can differ between the original and the copy.
func readFileList(r io.Reader) (fileList, error) {
	list := fileList{}
	archive := tar.NewReader(r)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, r)
			return list, err
		}
		if err != nil {
			return nil, err
		}

		hash := sha256.New()
		size, err := io.Copy(hash, archive)
		if err != nil {
			return nil, err
		}

		e := fileEntry{
			kind: h.Typeflag,
			mode: h.Mode & permissionBits,
			uid:  h.Uid,
			gid:  h.Gid,
			size: size,
			link: h.Linkname,
		}
		switch h.Typeflag {
		case tar.TypeReg:
			e.checksum = hex.EncodeToString(hash.Sum(nil))
		case tar.TypeLink:
			e = list[path.Clean(h.Linkname)]
		}
		list[path.Clean(h.Name)] = e
	}
}

// archive streams a directory as a tar archive to w, and returns the list of its files.
func (d remoteDir) archive(ctx context.Context, w io.Writer) (fileList, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	output, pipe := io.Pipe()
	defer output.Close()
	go func() {
		// If tar fails, pass its error to the reader instead of EOF. Otherwise, an archive from which tar has omitted
		// unreadable files would look complete.
		_ = pipe.CloseWithError(d.runInside(ctx, "tar --numeric-owner -cf - .", nil, pipe))
	}()

	list, err := readFileList(io.TeeReader(output, w))
	if _, hasRoot := list["."]; err == nil && !hasRoot {
		err = errors.New("tar has produced no archive")
	}
	return list, err
}

// extractScript replaces the contents of a directory with the tar archive on its standard input. The final "cat" reads
// the padding at the end of the archive, which tar leaves unread.
const extractScript = "find . -mindepth 1 -maxdepth 1 -exec rm -rf {} +; tar --numeric-owner -xpf -; cat >/dev/null"

// copyDirectory replaces the contents of target with the contents of source, and returns the list of the copied files.
// It does not modify source.
//
// After copying, it compares the target's own listing with the original. The transferred data is also written to progress.
func copyDirectory(ctx context.Context, source, target remoteDir, progress io.Writer) (fileList, error) {
	// A failure cancels only the reading side. The extraction exits at the end of its input, whereas canceling it could
	// leave tar running and writing to the target.
	readCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	input, pipe := io.Pipe()
	extracted := make(chan error, 1)
	go func() {
		err := target.runInside(ctx, extractScript, input, nil)
		if err != nil {
			cancel(fmt.Errorf("write the copy: %w", err))
		}
		_ = input.Close()
		extracted <- err
	}()

	original, err := source.archive(readCtx, io.MultiWriter(pipe, progress))
	if err != nil {
		cancel(fmt.Errorf("read the original: %w", err))
	}
	_ = pipe.Close()
	if cmp.Or(<-extracted, err) != nil {
		// Report the side that failed first, because its failure also makes the other side fail.
		return nil, context.Cause(readCtx)
	}

	if err := target.runInside(ctx, "sh -e; sync -f . || sync", linkOwnerScript(original), nil); err != nil {
		return nil, fmt.Errorf("finish the copy: %w", err)
	}

	copied, err := target.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the copy: %w", err)
	}
	return original, compareFileLists(original, copied)
}

// linkOwnerScript returns a script that sets the owners of the symbolic links. The script is needed because BusyBox's
// tar does not restore those owners.
func linkOwnerScript(list fileList) io.Reader {
	var script bytes.Buffer
	for name, e := range list {
		if e.kind == tar.TypeSymlink {
			fmt.Fprintf(&script, "chown -h %d:%d %s\n", e.uid, e.gid, format.ShellQuote("./"+name))
		}
	}
	return &script
}

// compareFileLists returns an error that describes the first difference between an original and its copy.
func compareFileLists(original, copied fileList) error {
	for _, name := range slices.Sorted(maps.Keys(original)) {
		switch got, exists := copied[name]; {
		case !exists:
			return fmt.Errorf("verify the copy: %q is missing", name)
		case got != original[name]:
			return fmt.Errorf("verify the copy: %q has %s, but the original has %s", name, got, original[name])
		}
	}

	for name := range copied {
		if _, exists := original[name]; !exists {
			return fmt.Errorf("verify the copy: %q is not in the original", name)
		}
	}
	return nil
}
