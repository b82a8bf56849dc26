package fence

import (
	"crypto/rand"
	"encoding/json"
	"slices"
)

// maxTerms limits Record.Terms. A claim from an older term is treated like the claim of another installation.
const maxTerms = 64

// Record is the identity of an installation. It is stored beside the state, but is not part of a backup.
type Record struct {
	// ID is random. It changes whenever the state has been replaced or has turned out to be outdated.
	ID    string `json:"id"`
	Store string `json:"store"` // the etcd cluster and prefix for which the record is valid
	Terms []Term `json:"terms"` // oldest first
	// Engines has an entry for each engine that the installation controls, by name. The value is false if another
	// installation may have launched tasks there that the scheduler has not reviewed yet.
	Engines map[string]bool `json:"engines"`
	Yielded string          `json:"yielded,omitempty"` // the reason why the installation has stopped permanently
}

// Term is one term of leadership in the history of a store.
type Term struct {
	ID           string `json:"id"`
	Installation string `json:"installation"` // Record.ID at the start of the term
	StartSeq     uint64 `json:"startSeq"`     // number of the last batch before the term
	// Retakes counts how often the term has taken an engine back. It separates the original from a clone with the same batches.
	Retakes int `json:"retakes,omitempty"`
}

// ParseRecord decodes the record of a store. It returns the record of a new installation if the data is missing or
// unreadable, or was copied from another store.
func ParseRecord(data []byte, store string) Record {
	var r Record
	err := json.Unmarshal(data, &r)
	if err != nil || r.Store != store || r.Engines == nil {
		r = Record{Store: store}
		r.Reset()
	}
	return r
}

// Reset gives the installation a new identity after a restore. The terms remain, so that the next leader does not wait
// for its own predecessor.
func (r *Record) Reset() {
	r.ID = rand.Text()
	r.Engines = map[string]bool{}
	r.Yielded = ""
}

// IsInControl reports whether the installation has taken control of an engine and has not yielded.
func (r *Record) IsInControl() bool { return len(r.Engines) > 0 && r.Yielded == "" }

// contains reports whether the store has all changes that the author of a claim had committed.
func (r *Record) contains(c Claim) bool {
	n := slices.IndexFunc(r.Terms, func(t Term) bool { return t.ID == c.Term })
	return n >= 0 && c.Retakes <= r.Terms[n].Retakes && (n == len(r.Terms)-1 || c.Seq <= r.Terms[n+1].StartSeq)
}

// hasHadID reports whether an ID is the installation's current ID or that of one of its recent terms.
func (r *Record) hasHadID(id string) bool {
	return id == r.ID || slices.ContainsFunc(r.Terms, func(t Term) bool { return t.Installation == id })
}
