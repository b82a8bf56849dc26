package server

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/leader/store"
	"stadion/leader/store/etcdtest"
)

func TestScheduledBackupsFollowIntervalAndRetention(t *testing.T) {
	client := etcdtest.Start(t).Client(t)
	dir := t.TempDir()
	b := &backupScheduler{schedule: BackupSchedule{Dir: dir, Interval: time.Hour, Retention: 2}, log: zap.NewNop(),
		store: store.New(client, store.Fence{}, store.Options{Prefix: "/marathon"})}
	start := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	// Neither a file of the operator nor a backup from a wrong clock affects the schedule.
	foreign := []string{"stadion-20990101T000000Z.tar.gz", "stadion-before-upgrade.tar.gz"}
	for _, name := range foreign {
		err := os.WriteFile(filepath.Join(dir, name), nil, 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	expectAt := func(minutes int, want ...string) {
		t.Helper()
		err := b.saveIfDue(t.Context(), start.Add(time.Duration(minutes)*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		for n, clock := range want {
			want[n] = "stadion-20200101T" + clock + "00Z.tar.gz"
		}
		var got []string
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			got = append(got, entry.Name())
		}
		if !slices.Equal(got, append(want, foreign...)) {
			t.Fatalf("files after %d minutes = %q, want %q and %q", minutes, got, want, foreign)
		}
	}
	expectAt(0)
	_, err := client.Put(t.Context(), "/marathon/v1/framework-id", "framework")
	if err != nil {
		t.Fatal(err)
	}
	expectAt(1, "0001")
	expectAt(60, "0001")
	expectAt(61, "0001", "0101")
	expectAt(150, "0101", "0230")
	_, err = store.ReadBackupFile(filepath.Join(dir, "stadion-20200101T023000Z.tar.gz"))
	if err != nil {
		t.Errorf("the scheduled backup cannot be read: %v", err)
	}
	_, problem := b.status(start.Add(4 * time.Hour))
	if problem != "" {
		t.Errorf("status() after 90 minutes = %q, want no problem", problem)
	}

	// The loss of etcd's data must not displace the backups.
	_, err = client.Delete(t.Context(), "/marathon/v1/framework-id")
	if err != nil {
		t.Fatal(err)
	}
	expectAt(600, "0101", "0230")
	_, problem = b.status(start.Add(10 * time.Hour))
	if !strings.Contains(problem, "The newest backup is from 2020-01-01T02:30:00Z") {
		t.Errorf("status() of an old backup = %q, want its date", problem)
	}
}

func TestBackupsOfALostStateAreNotDisplaced(t *testing.T) {
	const app, job, lineage, generation = "specs/web", "jobs/report", "installation/lineage", "installation/generation"
	const retention = 2
	for name, c := range map[string]struct {
		keys               map[string]string // the store after the first two backups
		wantOld, wantNewer int
		wantProblem        string
	}{
		"same state":          {keys: map[string]string{lineage: "a", job: "{}"}, wantNewer: 2},
		"all apps deleted":    {keys: map[string]string{lineage: "a"}, wantOld: 2, wantNewer: 2},
		"new state with apps": {keys: map[string]string{lineage: "b", app: "{}"}, wantOld: 2, wantNewer: 2},
		"new blank state":     {keys: map[string]string{lineage: "b"}, wantOld: 2, wantProblem: "stadion recover"},
		"waiting":             {keys: map[string]string{lineage: "a", app: "{}", generation: `{"winner": {}}`}, wantOld: 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := &backupScheduler{schedule: BackupSchedule{Dir: t.TempDir(), Interval: time.Hour, Retention: retention}, log: zap.NewNop()}
			now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
			runOn := func(keys map[string]string, hours int) {
				memory := store.NewMemory()
				b.store = memory.Open(store.Options{Prefix: "/marathon"})
				memory.Set("/marathon/v1/seq", []byte("1 1"))
				for key, value := range keys {
					memory.Set("/marathon/v1/"+key, []byte(value))
				}
				for range hours {
					now = now.Add(time.Hour)
					b.failure = b.saveIfDue(t.Context(), now)
				}
			}

			runOn(map[string]string{lineage: "a", app: "{}"}, retention)
			changedAt := now
			runOn(c.keys, 2*retention)

			all, _ := b.listBefore(now)
			old, _ := b.listBefore(changedAt)
			if len(old) != c.wantOld || len(all)-len(old) != c.wantNewer {
				t.Errorf("kept %d old and %d newer backups, want %d and %d", len(old), len(all)-len(old), c.wantOld, c.wantNewer)
			}
			if _, problem := b.status(now); !strings.Contains(problem, c.wantProblem) {
				t.Errorf("status() = %q, want %q", problem, c.wantProblem)
			}
		})
	}
}

func TestBackupsOfAPreviousClusterAreNeitherCountedNorDeleted(t *testing.T) {
	client := etcdtest.Start(t).Client(t)
	_, err := client.Put(t.Context(), "/marathon/v1/framework-id", "framework")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for minute, pin := range []string{"previous", "current", "current"} {
		read := func(context.Context, int64) (*store.Installation, error) { return &store.Installation{CA: pin}, nil }
		b := &backupScheduler{schedule: BackupSchedule{Dir: dir, Interval: time.Hour, Retention: 1}, log: zap.NewNop(),
			store:     store.New(client, store.Fence{}, store.Options{Prefix: "/marathon", ReadInstallation: read}),
			isForeign: findForeignBackups(dir, pin)}
		err = b.saveIfDue(t.Context(), time.Date(2020, 1, 1, 0, minute, 0, 0, time.UTC))
		if err != nil {
			t.Fatal(err)
		}
	}
	entries, _ := os.ReadDir(dir)
	if len(entries) != 2 {
		t.Errorf("backups = %v, want one of each cluster", entries)
	}
}
