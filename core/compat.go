package core

import (
	"fmt"
	"strconv"
	"strings"
)

// CompatVersion is the Marathon release that Stadion imitates. It determines the shape of responses and events, the
// defaults for omitted fields, and the form of new task IDs. The zero value is the newest release.
//
// The number counts releases backwards from the newest, so compare versions with Before and AtLeast instead of < and >.
type CompatVersion uint8

// The supported compatibility versions.
const (
	Compat1_11 CompatVersion = iota
	Compat1_10
	Compat1_9
	Compat1_8
	Compat1_7
	Compat1_6
	Compat1_5
	Compat1_4

	CompatNewest = Compat1_11
	CompatOldest = Compat1_4
)

// newestMinor is the minor version number of CompatNewest.
const newestMinor = 11

// ParseCompatVersion returns the release that a Marathon version string belongs to. It accepts a release such as "1.6"
// and full versions such as "1.6.590", "v1.4.13" and "1.11.30-SNAPSHOT".
func ParseCompatVersion(s string) (CompatVersion, error) {
	rest, isMajorOne := strings.CutPrefix(strings.TrimPrefix(s, "v"), "1.")
	if end := strings.IndexAny(rest, ".-+"); end >= 0 {
		rest = rest[:end]
	}

	minor, err := strconv.Atoi(rest)
	isSupported := minor >= CompatOldest.minor() && minor <= CompatNewest.minor()
	if !isMajorOne || err != nil || !isSupported {
		return CompatNewest, fmt.Errorf("%q is not a supported Marathon version; supported versions are %s to %s",
			s, CompatOldest, CompatNewest)
	}
	return CompatVersion(newestMinor - minor), nil
}

// CompatVersions returns all supported versions, oldest first.
func CompatVersions() []CompatVersion {
	all := make([]CompatVersion, CompatOldest+1)
	for n := range all {
		all[n] = CompatOldest - CompatVersion(n)
	}
	return all
}

// Before reports whether v is an older release than other.
func (v CompatVersion) Before(other CompatVersion) bool { return v > other }

// AtLeast reports whether v is the same release as other or a newer one.
func (v CompatVersion) AtLeast(other CompatVersion) bool { return v <= other }

func (v CompatVersion) minor() int { return newestMinor - int(v) }

// String returns the release, for example "1.6".
func (v CompatVersion) String() string { return "1." + strconv.Itoa(v.minor()) }

// MarshalText encodes the version as its String.
func (v CompatVersion) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText accepts the same strings as ParseCompatVersion.
func (v *CompatVersion) UnmarshalText(text []byte) (err error) {
	*v, err = ParseCompatVersion(string(text))
	return err
}
