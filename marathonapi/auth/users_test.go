package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/crypto/bcrypt"
)

// writeTempFile writes text to a temporary file and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func hashed(t *testing.T, password string) string {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(h)
}

func TestCredentials(t *testing.T) { // S1
	file := writeTempFile(t, "# users\n\nalice:"+hashed(t, "wonder:land")+"\nbob:"+hashed(t, "builder")+"\n")
	for _, c := range []struct {
		single, file, user, password string
		in                           bool
	}{
		{"u:p", "", "u", "p", true},
		{"u:p", "", "u", "q", false},
		{"a:b:c", "", "a", "b:c", true}, // compared as one string
		{"u:p", "", "", "", false},
		{"", file, "alice", "wonder:land", true},
		{"", file, "alice", "builder", false},
		{"", file, "bob", "builder", true},
		{"", file, "nobody", "builder", false},
		{"u:p", file, "u", "p", true},
		{"u:p", file, "bob", "builder", true},
	} {
		users, err := ReadUsers(c.single, c.file)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second check is cached
			if got := users.Check(t.Context(), c.user, c.password); got != c.in {
				t.Errorf("%q with a file %v: %s:%s enters: %v", c.single, c.file != "", c.user, c.password, got)
			}
		}
	}
}

// Malformed credentials fail startup, whereas Marathon would run without authentication.
func TestMalformedCredentials(t *testing.T) { // S1
	for name, c := range map[string][2]string{"no colon": {"user", ""}, "no user": {":p", ""},
		"no password": {"u:", ""},
		"no file":     {"", "/no/such/file"}, "empty file": {"", writeTempFile(t, "# none\n")},
		"plain password": {"", writeTempFile(t, "u:secret\n")},
		"md5":            {"", writeTempFile(t, "u:$apr1$abc$def\n")},
		"twice":          {"", writeTempFile(t, "u:"+hashed(t, "a")+"\nu:"+hashed(t, "b"))}} {
		_, err := ReadUsers(c[0], c[1])
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error exposes the password: %v", name, err)
		}
	}
}

// The duration of a rejection must not reveal which users exist, even if their hashes have different costs.
func TestRejectionsTakeEqualTime(t *testing.T) { // S1
	file := ""
	for _, cost := range []int{4, 7, 5} {
		h, err := bcrypt.GenerateFromPassword([]byte("p"), cost)
		if err != nil {
			t.Fatal(err)
		}
		file += fmt.Sprintf("user%d:%s\n", cost, h)
	}
	users, err := ReadUsers("", writeTempFile(t, file))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"user4", "user5", "user7", "nobody", ""} {
		work := 0
		in := users.compare(name, "wrong", func(hash, password []byte) error {
			cost, err := bcrypt.Cost(hash)
			if err != nil {
				t.Fatal(err)
			}
			work += 1 << cost
			err = bcrypt.CompareHashAndPassword(hash, password)
			if err != nil && !errors.Is(err, bcrypt.ErrMismatchedHashAndPassword) {
				t.Errorf("%s: a hash that is not computed: %v", name, err)
			}
			return err
		})
		if in || work != 1<<7 {
			t.Errorf("%q enters: %v, after %d rounds, want %d", name, in, work, 1<<7)
		}
		if name != "" && name != "nobody" && !users.Check(t.Context(), name, "p") {
			t.Errorf("%s does not enter", name)
		}
	}
}

// A reload of the users empties the cache, so all requests of a busy client wait for a slot at once. Only the first may
// compute the hash, or the queue would take minutes.
func TestWaitingCheckUsesCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users, err := ReadUsers("", writeTempFile(t, "ann:"+hashed(t, "secret")))
		if err != nil {
			t.Fatal(err)
		}
		users.Check(t.Context(), "ann", "secret")
		verified := users.verified
		users.verified = map[[sha256.Size]byte]bool{}
		for range cap(users.slots) {
			users.slots <- struct{}{}
		}

		isAccepted := make(chan bool)
		go func() { isAccepted <- users.Check(t.Context(), "ann", "secret") }()
		synctest.Wait()

		// Another request verifies the password meanwhile. A further computation would fail.
		users.verified = verified
		users.hashes["ann"] = dummyHash(bcrypt.MinCost)
		<-users.slots

		if !<-isAccepted {
			t.Error("the waiting check computed the hash again")
		}
	})
}

func TestAbandonedCheckLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users, err := ReadUsers("", writeTempFile(t, "ann:"+hashed(t, "secret")))
		if err != nil {
			t.Fatal(err)
		}
		for range cap(users.slots) {
			users.slots <- struct{}{}
		}

		ctx, leave := context.WithCancel(t.Context())
		leave()
		if users.Check(ctx, "ann", "secret") {
			t.Error("a password was accepted without a check")
		}

		<-users.slots
		if !users.Check(ctx, "ann", "secret") {
			t.Error("a client with a half-closed connection was rejected although no check was waiting")
		}
	})
}
