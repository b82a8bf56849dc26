package store

import "testing"

func TestRestoreWritesTheDefaults(t *testing.T) {
	lost := NewMemory().Open(Options{})
	load(t, lost)
	want := Defaults{Engine: "kubernetes", SecretsProvider: "vault"}
	err := lost.PutDefaults(t.Context(), want)
	if err != nil {
		t.Fatal(err)
	}
	fresh := NewMemory().Open(Options{})
	_, err = fresh.Restore(t.Context(), archive(t, backup(t, lost)))
	if err != nil {
		t.Fatal(err)
	}
	got, err := fresh.Defaults(t.Context())
	if err != nil || got != want {
		t.Errorf("Defaults() = %v, %v after a restore, want %v", got, err, want)
	}
}
