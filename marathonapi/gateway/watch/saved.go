package watch

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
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

// savedState is the content of the state file.
type savedState struct {
	Format  int
	Cluster routing.Cluster
	Apps    []*routing.AppState `json:",omitempty"`
	Hosts   map[string][]netip.Addr
}

// saveProgress tracks the writes of the state file.
type saveProgress struct {
	isDirty   bool
	isRunning bool
	saveAt    time.Time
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

func readStateFile(file string) (*savedState, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var saved savedState
	if err := json.Unmarshal(data, &saved); err != nil {
		return nil, fmt.Errorf("decode %s: %w", file, err)
	}

	isDamaged := func(state *routing.AppState) bool { return state == nil || state.Definition == nil }
	if saved.Format != stateFormat || slices.ContainsFunc(saved.Apps, isDamaged) {
		return nil, fmt.Errorf("%s has an unknown format", file)
	}
	return &saved, nil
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
		err := writeStateFile(w.config.StateDir, saved)
		w.post(ctx, func() { w.finishSave(err) })
	})
}

func (w *Watcher) saveBeforeExit() {
	if w.needsSave() {
		w.finishSave(writeStateFile(w.config.StateDir, w.snapshot()))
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

// writeStateFile replaces the state file atomically. Only the owner can read the file, because labels contain password
// hashes.
func writeStateFile(dir string, saved *savedState) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(filepath.Join(dir, stateFile), saved.writeTo)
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
