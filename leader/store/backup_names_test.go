package store

import (
	"bytes"
	"os/exec"
	"testing"
)

func TestTarUnpacksKeysBelowOtherKeys(t *testing.T) {
	m := NewMemory()
	s := m.Open(Options{})
	keys := []string{"runs/j/1", "runs/j/1-b", "runs/j/1/", "runs/j/1/step/0", "runs/j/1/step/0/a", "runs/j/10/step/0"}
	for _, key := range keys {
		m.Set(s.root+key, []byte("{}"))
	}
	raw := backup(t, s)

	unpack := exec.Command("tar", "-xzf", "-", "-C", t.TempDir())
	unpack.Stdin = bytes.NewReader(raw)
	if output, err := unpack.CombinedOutput(); err != nil {
		t.Errorf("tar: %v\n%s", err, output)
	}

	saved := archive(t, raw)
	for _, key := range keys {
		if saved.pairs[key] == nil {
			t.Errorf("the backup lacks the key %s", key)
		}
	}
}
