package proxy

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/GehirnInc/crypt"
	"github.com/GehirnInc/crypt/md5_crypt"
	"github.com/GehirnInc/crypt/sha256_crypt"
	"github.com/GehirnInc/crypt/sha512_crypt"
	"golang.org/x/crypto/bcrypt"

	"stadion/marathonapi/routing"
)

// These limits prevent an expensive password hash or a flood of login attempts from using too much CPU time.
const (
	maxBcryptCost    = 14
	maxCryptRounds   = 1_000_000
	maxPasswordBytes = 256
	hashWaitTimeout  = 10 * time.Second
)

var (
	cryptHashPattern = regexp.MustCompile(`^\$([156])\$(?:rounds=([0-9]+)\$)?[^$]*\$[./0-9A-Za-z]+$`)
	crypters         = map[string]func() crypt.Crypter{
		"1": md5_crypt.New, "5": sha256_crypt.New, "6": sha512_crypt.New,
	}
	quotedStringEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
)

// verifier checks passwords against one hash.
type verifier struct {
	matches  func(password []byte) bool
	err      error                             // why the hash cannot be used
	slot     chan struct{}                     // held while a password is hashed
	accepted atomic.Pointer[[sha256.Size]byte] // digest of the last correct password, cached to skip the slow hash
}

func newVerifier(hash string) *verifier {
	v := &verifier{slot: make(chan struct{}, 1)}
	v.matches, v.err = parseHash(hash)
	return v
}

// parseHash returns a function that reports whether a password matches hash.
func parseHash(hash string) (func(password []byte) bool, error) {
	if cost, err := bcrypt.Cost([]byte(hash)); err == nil {
		if cost > maxBcryptCost {
			return nil, fmt.Errorf("the password hash has the bcrypt cost %d; use at most %d", cost, maxBcryptCost)
		}
		return func(password []byte) bool { return bcrypt.CompareHashAndPassword([]byte(hash), password) == nil }, nil
	}

	parts := cryptHashPattern.FindStringSubmatch(hash)
	if parts == nil {
		return nil, errors.New(`the password hash has an unsupported format; create one with "htpasswd -nB USER"`)
	}
	if rounds, _ := strconv.Atoi(parts[2]); rounds > maxCryptRounds {
		return nil, fmt.Errorf("the password hash has %s rounds; use at most %d", parts[2], maxCryptRounds)
	}

	// The library's Verify misparses a short salt after "rounds=". Instead, remove the digest, compute the hash from
	// the remaining settings, and compare the result.
	setting := hash[:strings.LastIndexByte(hash, '$')]
	return func(password []byte) bool {
		computed, err := crypters[parts[1]]().Generate(password, []byte(setting))
		return err == nil && isEqualSecret(computed, hash)
	}, nil
}

func isEqualSecret(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// verify reports whether password is correct. Before hashing, it acquires v.slot and then a slot in sharedSlots. A
// flood of guesses against one app therefore holds at most one shared slot. If the wait for a slot times out, verify
// returns an error.
func (v *verifier) verify(ctx context.Context, password string, sharedSlots chan struct{}) (bool, error) {
	if len(password) > maxPasswordBytes {
		return false, nil
	}

	digest := sha256.Sum256([]byte(password))
	isCached := func() bool {
		accepted := v.accepted.Load()
		return accepted != nil && subtle.ConstantTimeCompare(accepted[:], digest[:]) == 1
	}
	if isCached() {
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, hashWaitTimeout)
	defer cancel()
	for _, slots := range [...]chan struct{}{v.slot, sharedSlots} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}

	if !isCached() && !v.matches([]byte(password)) {
		return false, nil
	}
	v.accepted.Store(&digest)
	return true, nil
}

// appPasswords holds the passwords of one app in order of precedence.
type appPasswords struct {
	matchIndex
	required []requiredPassword // parallel to the index
}

// requiredPassword is a password with the verifier of its hash. The verifier is nil if the password is invalid.
type requiredPassword struct {
	*routing.Password
	verifier *verifier
}

// hasSameCredentials reports whether both passwords admit the same requests.
func (p requiredPassword) hasSameCredentials(other requiredPassword) bool {
	return p.verifier == other.verifier && p.User == other.User
}

func (p *appPasswords) add(password *routing.Password, v *verifier) {
	p.matchIndex.add(password.Match)
	p.required = append(p.required, requiredPassword{password, v})
}

// authorize checks the request's credentials against a password. On failure, it sends an error response and returns
// false.
func (x *exchange) authorize(required requiredPassword) bool {
	v := required.verifier
	if required.Invalid || v.err != nil {
		x.fail(http.StatusForbidden, unappliedRuleReason)
		return false
	}

	if user, password, ok := x.request.BasicAuth(); ok {
		// The end of the client's input must not cancel the request.
		correct, err := v.verify(context.WithoutCancel(x.request.Context()), password, x.proxy.passwordCheckSlots)
		if err != nil {
			x.fail(http.StatusServiceUnavailable, "too many passwords are waiting to be checked")
			return false
		}
		if correct && isEqualSecret(user, required.User) {
			return true
		}
	}

	x.Header().Set("WWW-Authenticate", `Basic realm="`+quotedStringEscaper.Replace(required.Realm)+`"`)
	x.fail(http.StatusUnauthorized, "a valid user name and password are required")
	return false
}
