package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core/ctxtime"
)

// reloadInterval is the interval at which files are checked for changes. To avoid loading a partially written file, a
// change is loaded only after two consecutive checks see the same contents.
const reloadInterval = 500 * time.Millisecond

// reloadable is a value that is read from files and reloaded when they change. It is used for certificates, users and
// permissions. If the new contents are invalid, the previous value stays in effect.
type reloadable[T any] struct {
	name     string // description for log messages
	files    []string
	read     func() (T, error)
	onReload func() // optional; called after a successful reload

	mu    sync.Mutex
	value T

	// Only the goroutine that calls reloadIfChanged uses the following fields.
	lastSeen   [sha256.Size]byte // digest of the files at the last check
	lastLoaded [sha256.Size]byte // digest of the contents that were last loaded
	invalid    bool              // whether those contents were invalid
}

// newReloadable calls read to get the initial value, and returns a reloadable that watches the given files.
func newReloadable[T any](name string, read func() (T, error), files ...string) (*reloadable[T], error) {
	digest := digestFiles(files)
	r := &reloadable[T]{name: name, files: files, read: read, lastSeen: digest, lastLoaded: digest}
	var err error
	r.value, err = read()
	return r, err
}

func (r *reloadable[T]) get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value
}

// reloadIfChanged reloads the value if its files have changed. It returns false if the most recently loaded contents
// were invalid. It must not be called concurrently.
func (r *reloadable[T]) reloadIfChanged(log *zap.Logger) bool {
	digest := digestFiles(r.files)
	stable := digest == r.lastSeen
	r.lastSeen = digest
	if !stable || digest == r.lastLoaded {
		return !r.invalid
	}

	v, err := r.read()
	r.lastLoaded = digest
	r.invalid = err != nil
	if err != nil {
		log.Error("cannot reload changed files; keeping the previous contents", zap.String("config", r.name),
			zap.Strings("files", r.files), zap.Error(err))
		return false
	}

	r.mu.Lock()
	r.value = v
	r.mu.Unlock()
	log.Info("reloaded changed files", zap.String("config", r.name), zap.Strings("files", r.files))
	if r.onReload != nil {
		r.onReload()
	}
	return true
}

// digestFiles returns a digest of the files' contents. For an unreadable file, it hashes the error message instead.
func digestFiles(files []string) (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, name := range files {
		f, err := os.Open(name)
		if err == nil {
			_, err = io.Copy(h, f)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			_, _ = io.WriteString(h, err.Error())
		}
		_, _ = h.Write([]byte{0})
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// reloader is a reloadable value of any type.
type reloader interface{ reloadIfChanged(*zap.Logger) bool }

// watchFiles periodically checks the reloaders for changes until ctx is canceled. After each round, it calls
// reportInvalid with the number of values whose files are invalid.
func watchFiles(ctx context.Context, reloaders []reloader, log *zap.Logger, reportInvalid func(invalid int64)) {
	if len(reloaders) == 0 {
		return
	}

	// The interval is a minimum, which periodic.Sleep would not keep.
	for ctxtime.Sleep(ctx, reloadInterval) {
		invalid := int64(0)
		for _, w := range reloaders {
			if !w.reloadIfChanged(log) {
				invalid++
			}
		}
		reportInvalid(invalid)
	}
}
