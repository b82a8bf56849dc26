package systemtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stadion/leader/election"
)

// wantCommand runs a command against the API of s and checks its exit code and that its output contains all texts.
func (s *subprocess) wantCommand(line string, code int, texts ...string) {
	s.t.Helper()
	s.t.Setenv("STADION_CONFIG", filepath.Join(s.t.TempDir(), "config.yaml"))
	command := launch(s.t, "stadion "+line, append(strings.Fields(line), "--server", "http://"+s.addr)...)
	got := command.exitCode(atMost)
	output := strings.Join(strings.Fields(command.log()), " ")
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) }) {
		s.t.Fatalf("stadion %s = exit code %d, want %d with %q:\n%s", line, got, code, texts, command.log())
	}
}

func (s *subprocess) mustCall(method, path, body string) {
	s.t.Helper()
	if status, _, text := s.call(method, path, body); status/100 != 2 {
		s.t.Fatalf("%s %s = %d %s, want success", method, path, status, text)
	}
}

func (s *subprocess) wantApps(want ...string) {
	s.t.Helper()
	if got := s.apps(); !slices.Equal(got, want) {
		s.t.Fatalf("GET /v2/apps = %v, want %v", got, want)
	}
}

// activeTaskCount returns the number of tasks that the Mesos master runs, or -1 if it does not respond.
func (c *cluster) activeTaskCount() int {
	_, _, text := callURL("GET", "http://"+c.master+"/state", "")
	var state struct {
		Frameworks []struct{ Tasks []json.RawMessage }
	}
	if json.Unmarshal([]byte(text), &state) != nil {
		return -1
	}
	n := 0
	for _, framework := range state.Frameworks {
		n += len(framework.Tasks)
	}
	return n
}

func TestBackupAndRestoreThroughStandby(t *testing.T) {
	c := newCluster(t, 60, 2, "--logging_level", "warn")
	lead, others := c.leader()
	standby, file := others[0], filepath.Join(t.TempDir(), "backup.tar.gz")
	kept := lead.deploy("/kept", 2)
	lead.deploy("/deleted", 1)
	lead.deploy("/scaled", 1)
	lead.mustCall("POST", "/v1/jobs", `{"id": "saved", "run": {"cmd": "true", "cpus": 0.1, "mem": 32, "disk": 0}}`)
	standby.wantCommand("backup "+file, 0, "Saved a backup")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("Stat(%s) = %v, %v; want mode 0600", file, info, err)
	}
	standby.wantCommand("backup "+file, 2, "already exists", "--force")
	standby.wantCommand("restore --dry-run "+file, 0, "match the current ones")

	// After a rollback, the store and its backups have the tables of the newer version.
	newer := filepath.Join(t.TempDir(), "newer.tar.gz")
	etcd, err := election.NewClient([]string{c.endpoint}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	if _, err := etcd.Put(t.Context(), "/marathon/v1/future-table/1", "{}"); err != nil {
		t.Fatal(err)
	}
	standby.wantCommand("backup "+newer, 0)
	standby.wantCommand("restore --dry-run "+newer, 0, "match the current ones", "skips them: future-table.")

	lead.mustCall("DELETE", "/v2/apps/deleted?force=true", "")
	lead.mustCall("PUT", "/v2/apps/scaled?force=true", `{"instances": 2}`)
	lead.mustCall("POST", "/v1/jobs", `{"id": "report", "run": {"cmd": "true", "cpus": 0.1, "mem": 32, "disk": 0}}`)
	lead.mustCall("DELETE", "/v1/jobs/saved", "")
	lead.deploy("/team/later", 3)
	eventually(t, atMost, "the changes are complete", func() bool {
		_, _, deployments := lead.call("GET", "/v2/deployments", "")
		return deployments == "[]"
	})
	standby.wantCommand("restore --dry-run "+file, 0, "create app /deleted update app /scaled instances "+
		"remove app /team/later remove group /team remove job /report create job /saved")
	standby.wantCommand("restore "+file, 2, "requires --yes")
	lead.wantApps("/kept", "/scaled", "/team/later")

	standby.wantCommand("restore --yes "+file, 0)
	standby.wantApps("/deleted", "/kept", "/scaled")
	standby.wantCommand("restore --dry-run "+file, 0, "match the current ones")
	eventually(t, atMost, "later tasks are killed and the missing task is replaced", func() bool {
		return c.activeTaskCount() == 4 && len(lead.tasks("/deleted")) == 1
	})
	if got := lead.tasks("/kept"); !slices.Equal(got, kept) {
		t.Errorf("tasks of /kept after the restore = %v, want %v", got, kept)
	}
	if got := standby.reportedLeader(); got != lead.addr {
		t.Errorf("leader after the restore = %s, want %s", got, lead.addr)
	}
	lead.deploy("/after", 1)
	for _, want := range []string{`"path": "/v2/backup"`, `"change":"restore"`,
		`{"id":"/team/later","change":"remove"}`} {
		if !strings.Contains(lead.log(), want) {
			t.Errorf("the leader's log at level warn has no audit entry with %s", want)
		}
	}
}

// backupWith returns a backup with a valid checksum that contains one key.
func backupWith(t *testing.T, key string, value []byte) []byte {
	t.Helper()
	sum := sha256.New()
	sum.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(len(key))), uint64(len(value))))
	sum.Write(append([]byte(key), value...))
	return archiveOf(t, "stadion-backup.json", `{"format": 1}`, "v1/"+key, string(value),
		"checksum", fmt.Sprintf("%x 1\n", sum.Sum(nil)))
}

// archiveOf returns a gzipped tar archive of alternating names and contents.
func archiveOf(t *testing.T, entries ...string) []byte {
	t.Helper()
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	w := tar.NewWriter(compressed)
	for entry := range slices.Chunk(entries, 2) {
		if err := w.WriteHeader(&tar.Header{Name: entry[0], Size: int64(len(entry[1]))}); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(w, entry[1]) // Writes to a buffer cannot fail.
	}
	_, _ = w.Close(), compressed.Close()
	return archive.Bytes()
}

func TestRestoreRejectsUnusableFiles_Slow(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "512MiB") // A backup may hold an eighth of this.
	lead, _ := newCluster(t, 60, 1).leader()
	other, _ := newCluster(t, 60, 1).leader()
	file, foreign := filepath.Join(t.TempDir(), "backup.tar.gz"), filepath.Join(t.TempDir(), "foreign.tar.gz")
	other.deploy("/foreign", 1)
	other.wantCommand("backup "+foreign, 0)
	lead.wantCommand("backup "+file, 0)
	running := lead.deploy("/kept", 1)
	valid, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	corrupt := slices.Clone(valid)
	corrupt[len(corrupt)/2] ^= 0xff
	for _, c := range []struct {
		contents []byte
		want     string
	}{
		{nil, "not a Stadion backup"},
		{[]byte(`{"id": "/web"}`), "not a Stadion backup"},
		{archiveOf(t, "etc/passwd", "root"), "not a Stadion backup"},
		{valid[:len(valid)/2], "damaged"},
		{valid[:len(valid)-4], "damaged"},
		{corrupt, "Cannot restore the file"},
		{append(slices.Clone(valid), make([]byte, 40<<20)...), "stadion recover"},
		{backupWith(t, "padding", make([]byte, 65<<20)), "the backup is too large"},
		{archiveOf(t, "stadion-backup.json", `{"format": 2}`), "unsupported backup format"},
		{backupWith(t, "jobs/x", []byte("{")), "damaged"},
		{backupWith(t, "leader/1", []byte("host:1")), "unexpected entry"},
		{backupWith(t, "takeover/record", []byte(`{"phase": "pending"}`)), "has not finished"},
	} {
		if err := os.WriteFile(file, c.contents, 0o600); err != nil {
			t.Fatal(err)
		}
		lead.wantCommand("restore --yes "+file, 2, c.want)
	}
	lead.wantCommand("restore --yes "+foreign, 1, "from another cluster", "stadion recover")
	status, _, text := lead.call("DELETE", "/v2/leader?restore=file://"+foreign, "")
	if status != 409 || !strings.Contains(text, "from another cluster") {
		t.Errorf("DELETE /v2/leader with a foreign backup = %d %s, want 409", status, text)
	}
	if got := lead.tasks("/kept"); !slices.Equal(got, running) {
		t.Fatalf("tasks after the rejected restores = %v, want %v", got, running)
	}
}
