package fetch

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// Main runs the fetcher as a standalone program and returns the exit code. args holds a directory and a JSON array of
// URIs. The fetched files are readable by all users, unless the variable STADION_FETCH_KEEP_MODES is "true".
func Main(args []string) int {
	if err := runCommand(args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runCommand(args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("expected a directory and a list of URIs, got %d arguments", len(args))
	}
	var uris []URI
	if err := json.Unmarshal([]byte(args[1]), &uris); err != nil {
		return fmt.Errorf("reading the list of URIs: %w", err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if err := All(ctx, args[0], uris); err != nil {
		return err
	}

	if os.Getenv("STADION_FETCH_KEEP_MODES") == "true" {
		return nil
	}
	return makeReadable(args[0])
}

// makeReadable lets all users read the files below dir, and execute those that the owner can execute.
func makeReadable(dir string) error {
	return filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || path == dir || e.Type() == os.ModeSymlink {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}

		mode := info.Mode().Perm() | 0o444
		isExecutable := mode&0o100 != 0
		if e.IsDir() || isExecutable {
			mode |= 0o111
		}
		return os.Chmod(path, mode)
	})
}
