package watch

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/atomicfile"
	"stadion/marathonapi/routing"
)

const (
	stateFile   = "state.json"
	stateFormat = 1
)

// savedState is the state that a gateway needs in order to serve without the API.
//
// The state file starts with a complete savedState. Each further JSON value is a savedState that has only the apps that have changed, so
// that a small change does not rewrite the file of a large cluster.
type savedState struct {
	Format  int
	Cluster routing.Cluster
	Apps    []*routing.AppState `json:",omitempty"`
	Removed []core.PathID       `json:",omitempty"` // only in the further values
	Hosts   map[string][]netip.Addr
}

// saveProgress tracks the writes of the state file.
type saveProgress struct {
	isDirty   bool
	isRunning bool
	saveAt    time.Time
	writer    stateWriter // belongs to the worker while isRunning is set
}

// loadState loads the state file if there is one. A damaged file is ignored.
func (w *Watcher) loadState() {
	if w.config.StateDir == "" {
		return
	}

	saved, err := readStateFile(filepath.Join(w.config.StateDir, stateFile))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			w.config.Log.Warn("ignoring the saved state", zap.Error(err))
		}
		return
	}

	w.setCluster(saved.Cluster)
	w.clusterIPs = make(map[core.PathID][]netip.Addr)
	for _, state := range saved.Apps {
		w.setApp(state)
		// If the first read of the Services fails, the listed apps keep these addresses.
		w.clusterIPs[state.ID] = state.ClusterIPs
	}

	for name, addrs := range saved.Hosts {
		w.hosts[name] = &hostState{addrs: addrs}
		w.builder.SetHost(name, addrs)
	}
	w.hasState = true
}

// readStateFile returns the saved state with all of its complete changes. The apps are in no particular order.
func readStateFile(name string) (*savedState, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	decoder := json.NewDecoder(file)
	saved, err := decodeState(decoder)
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", name, err)
	}

	apps := indexApps(saved.Apps)
	for {
		// Besides the end of the file, an error means that a crash has interrupted the last write.
		changes, err := decodeState(decoder)
		if err != nil {
			saved.Apps = slices.Collect(maps.Values(apps))
			return saved, nil
		}

		saved.Cluster, saved.Hosts = changes.Cluster, changes.Hosts
		maps.Copy(apps, indexApps(changes.Apps))
		for _, id := range changes.Removed {
			delete(apps, id)
		}
	}
}

func decodeState(decoder *json.Decoder) (*savedState, error) {
	var saved savedState
	if err := decoder.Decode(&saved); err != nil {
		return nil, err
	}

	isDamaged := func(state *routing.AppState) bool { return state == nil || state.Definition == nil }
	if saved.Format != stateFormat || slices.ContainsFunc(saved.Apps, isDamaged) {
		return nil, errors.New("unknown format")
	}
	return &saved, nil
}

func indexApps(apps []*routing.AppState) map[core.PathID]*routing.AppState {
	byID := make(map[core.PathID]*routing.AppState, len(apps))
	for _, state := range apps {
		byID[state.ID] = state
	}
	return byID
}

// needsSave reports whether the state file is out of date. Nothing is saved before the first successful listing.
func (w *Watcher) needsSave() bool {
	return w.config.StateDir != "" && (w.saving.isDirty || w.isChanged) && !w.status.ListedAt.IsZero()
}

// startSave writes the state file in the background if it is out of date.
func (w *Watcher) startSave(ctx context.Context, now time.Time) {
	s := &w.saving
	if !w.needsSave() || s.isRunning || !isDue(&s.saveAt, now, w.intervals.save) {
		return
	}

	// The flag is cleared before the write, so that a change during the write causes another one.
	s.isDirty = false
	s.isRunning = true
	saved := w.snapshot()
	w.workers.Go(func() {
		err := s.writer.save(w.config.StateDir, saved)
		w.post(ctx, func() { w.finishSave(err) })
	})
}

// saveBeforeExit saves the changes that the next periodic save would have written.
func (w *Watcher) saveBeforeExit() {
	if w.needsSave() {
		w.finishSave(w.saving.writer.save(w.config.StateDir, w.snapshot()))
	}
}

func (w *Watcher) finishSave(err error) {
	s := &w.saving
	s.isRunning = false
	if err == nil {
		w.status.SaveError = ""
		return
	}

	// The first error is kept, because later ones may differ only in the name of a temporary file.
	s.isDirty = true
	if w.status.SaveError == "" {
		w.status.SaveError = err.Error()
		w.config.Log.Warn("cannot save the state; check --state_dir", zap.Error(err))
	}
}

func (w *Watcher) snapshot() *savedState {
	saved := &savedState{
		Format:  stateFormat,
		Cluster: w.cluster,
		Apps:    slices.Collect(w.builder.Apps()),
		Hosts:   make(map[string][]netip.Addr, len(w.hosts)),
	}
	for name, host := range w.hosts {
		saved.Hosts[name] = host.addrs
	}
	return saved
}

// stateWriter writes the state file. It is not safe for concurrent use.
type stateWriter struct {
	apps     map[core.PathID]*routing.AppState // the apps in the file
	file     fs.FileInfo                       // the file after the last write; nil before the first one
	fullSize int64                             // bytes of the file after the last rewrite
}

// save brings the file up to date. It appends the changes until they have doubled the size of the file.
func (s *stateWriter) save(dir string, saved *savedState) error {
	hasRoom := s.file != nil && s.file.Size() < 2*s.fullSize

	// A rewrite repairs whatever has made the append fail, or reports the error.
	if hasRoom && s.appendChanges(dir, saved) == nil {
		return nil
	}
	return s.rewrite(dir, saved)
}

// rewrite replaces the file atomically. Only the owner can read the file, because labels contain password hashes.
func (s *stateWriter) rewrite(dir string, saved *savedState) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	var written fs.FileInfo
	err := atomicfile.Replace(filepath.Join(dir, stateFile), func(file *os.File) (err error) {
		written, err = saved.writeAndStat(file)
		return err
	})
	if err != nil {
		return err
	}

	*s = stateWriter{apps: indexApps(saved.Apps), file: written, fullSize: written.Size()}
	return nil
}

// appendChanges appends the differences between the file and the given state.
func (s *stateWriter) appendChanges(dir string, saved *savedState) error {
	file, err := os.OpenFile(filepath.Join(dir, stateFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close() // Sync reports the errors of the write.

	// An earlier append may have been incomplete, or another gateway may share the directory.
	found, err := file.Stat()
	if err != nil {
		return err
	}
	if !os.SameFile(found, s.file) || found.Size() != s.file.Size() {
		return errors.New("the state file has changed since the last write")
	}

	apps := indexApps(saved.Apps)
	changes := *saved
	changes.Apps = slices.DeleteFunc(slices.Clone(saved.Apps), func(state *routing.AppState) bool { return state == s.apps[state.ID] })
	for id := range s.apps {
		if apps[id] == nil {
			changes.Removed = append(changes.Removed, id)
		}
	}

	written, err := changes.writeAndStat(file)
	if err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}

	s.apps, s.file = apps, written
	return nil
}

// writeAndStat writes the state to a file, and describes the file afterwards.
func (s *savedState) writeAndStat(file *os.File) (fs.FileInfo, error) {
	if err := s.writeTo(file); err != nil {
		return nil, err
	}
	return file.Stat()
}

// writeTo writes the state as JSON. It encodes one app at a time, because a buffer for all would be a third of the heap.
func (s savedState) writeTo(file *os.File) error {
	apps := s.Apps
	s.Apps = nil
	others, err := json.Marshal(s)
	if err != nil {
		return err
	}

	out := bufio.NewWriter(file)
	encoder := json.NewEncoder(out)
	out.WriteString(`{"Apps":[`)
	for n, app := range apps {
		if n > 0 {
			out.WriteByte(',')
		}
		if err := encoder.Encode(app); err != nil {
			return err
		}
	}
	out.WriteString("]," + string(others[1:]))
	return out.Flush()
}
