package minimesos

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// updateLog persists the unacknowledged status updates of an agent that runs real processes, so that the updates
// survive a restart of this process. Writes are not synced, so updates may be lost if the machine crashes.
type updateLog struct {
	path    string
	file    *os.File
	entries int // number of entries appended since the log was last rewritten
}

// logEntry is one line of the log. It is either an update or the acknowledgment of the task's oldest unacknowledged
// update.
type logEntry struct {
	Framework string
	Task      string
	Status    []byte `json:",omitempty"` // protobuf; empty for an acknowledgment
}

// maxLogEntries is the number of new entries after which the log is compacted. Compaction keeps only the unacknowledged
// updates.
const maxLogEntries = 10000

// openUpdateLog opens the log in dir and returns it with the unacknowledged updates.
func openUpdateLog(dir string) (*updateLog, map[taskKey][]*mesos.TaskStatus, error) {
	l := &updateLog{path: filepath.Join(dir, "updates.log")}
	unacked := map[taskKey][]*mesos.TaskStatus{}

	f, err := os.Open(l.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("open update log: %w", err)
	}
	if err == nil {
		replayLog(f, unacked)
		f.Close() //nolint:errcheck // nothing was written
	}

	if err := l.rewrite(unacked); err != nil {
		return nil, nil, err
	}
	return l, unacked, nil
}

// replayLog applies the log's entries to the map of unacknowledged updates. It stops at the first malformed line. Such
// a line can only be the last write, which was cut short when the process was killed.
func replayLog(f *os.File, unacked map[taskKey][]*mesos.TaskStatus) {
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var e logEntry
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			return
		}

		key := taskKey{e.Framework, e.Task}
		if len(e.Status) == 0 {
			if len(unacked[key]) > 1 {
				unacked[key] = unacked[key][1:]
			} else {
				delete(unacked, key)
			}
			continue
		}

		st := &mesos.TaskStatus{}
		if st.Unmarshal(e.Status) != nil {
			return
		}
		unacked[key] = append(unacked[key], st)
	}
}

// rewrite replaces the log with one that contains only the unacknowledged updates.
func (l *updateLog) rewrite(unacked map[taskKey][]*mesos.TaskStatus) error {
	f, err := os.Create(l.path + ".new")
	if err != nil {
		return fmt.Errorf("compact update log: %w", err)
	}

	old := l.file
	l.file = f
	l.entries = 0
	for key, list := range unacked {
		for _, st := range list {
			if err := l.append(key, st); err != nil {
				return err
			}
		}
	}
	l.entries = 0

	if err := os.Rename(l.path+".new", l.path); err != nil {
		return fmt.Errorf("compact update log: %w", err)
	}
	if old != nil {
		return old.Close()
	}
	return nil
}

// append logs an update, or an acknowledgment if st is nil.
func (l *updateLog) append(key taskKey, st *mesos.TaskStatus) error {
	e := logEntry{Framework: key.framework, Task: key.task}
	if st != nil {
		data, err := st.Marshal()
		if err != nil {
			return fmt.Errorf("log update of %s: %w", key.task, err)
		}
		e.Status = data
	}

	line, err := json.Marshal(e)
	if err != nil {
		return fmt.Errorf("log update of %s: %w", key.task, err)
	}
	l.entries++
	if _, err := l.file.Write(append(line, '\n')); err != nil {
		return fmt.Errorf("log update of %s: %w", key.task, err)
	}
	return nil
}

// logUpdate logs an update, or an acknowledgment if st is nil, and compacts the log when needed. It does nothing if the
// agent has no log.
func (n *node) logUpdate(key taskKey, st *mesos.TaskStatus) {
	if n.updates == nil {
		return
	}
	if err := n.appendAndCompact(key, st); err != nil {
		n.c.log("minimesos: agent %s: %v", n.cfg.Hostname, err)
	}
}

// appendAndCompact appends an entry to the agent's log, and rewrites the log if it has grown too long.
func (n *node) appendAndCompact(key taskKey, status *mesos.TaskStatus) error {
	if err := n.updates.append(key, status); err != nil {
		return err
	}
	if n.updates.entries <= maxLogEntries {
		return nil
	}

	unacked := map[taskKey][]*mesos.TaskStatus{}
	for k, t := range n.tasks {
		if len(t.updates) > 0 {
			unacked[k] = t.updates
		}
	}
	return n.updates.rewrite(unacked)
}
