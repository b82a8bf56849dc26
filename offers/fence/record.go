package fence

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"
)

// suffixRange is the range of the random suffix that separates two recoveries from the same data.
const suffixRange = 1000

// Record is the stored part of the fence. It is not part of a backup.
type Record struct {
	Generation uint64 `json:"generation"` // 0 before the first term
	// IsRecovering is set from a recovery or takeover until a leader has inherited the tasks of all engines.
	IsRecovering bool `json:"recovering,omitempty"`
	// NeedsCheck is set during that time if the engines have not been checked for a running scheduler.
	NeedsCheck bool `json:"needsCheck,omitempty"`
	// Winner is the claim for which the installation waits, or nil.
	Winner *Claim `json:"winner,omitempty"`
	// NewFramework is Check.NewFramework of the last recovery.
	NewFramework string `json:"newFramework,omitempty"`
}

// Check is the result of checking the engines before a recovery.
type Check struct {
	Generation uint64 // the highest generation in their claims
	// NewFramework is the framework ID in another Kubernetes cluster to which the operator has agreed to move, or "".
	NewFramework string
}

// Recovered returns the record after a recovery, whose generation exceeds all known ones. The check may be nil.
func (r Record) Recovered(now time.Time, check *Check) Record {
	found := cmp.Or(check, &Check{})
	known := max(r.Generation, cmp.Or(r.Winner, &Claim{}).Generation, found.Generation)
	next := max(uint64(now.UnixMilli()), known/suffixRange+1)

	return Record{
		Generation:   next*suffixRange + rand.Uint64N(suffixRange),
		IsRecovering: true,
		NeedsCheck:   check == nil,
		NewFramework: found.NewFramework,
	}
}

// firstGeneration returns the generation of a new installation. It is lower than that of any recovery, and decreases with
// time. An empty store that finds no claim therefore loses when the established installation returns.
func firstGeneration(now time.Time) uint64 { return uint64(1<<44 - now.UnixMilli()) }

// IsInControl reports whether the installation has finished any recovery and does not wait.
func (r Record) IsInControl() bool { return r.Generation != 0 && !r.IsRecovering && r.Winner == nil }

// WaitError returns an error that wraps ErrWaiting and names the remedies, or nil if the installation does not wait.
func (r Record) WaitError() error {
	if r.Winner == nil {
		return nil
	}
	return fmt.Errorf(`%w, because the installation at %s has taken control of the tasks. Join this server to that installation. `+
		`If it is lost, run "stadion recover BACKUP" here. To use this server's data instead, stop the other installation and run `+
		`"stadion recover" here`,
		ErrWaiting, cmp.Or(r.Winner.Address, "another address"))
}
