package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"stadion/cmd/stadion/takeover/importer"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/leader/store"
)

// phase indicates which scheduler is in charge of the cluster.
type phase string

const (
	phasePending   phase = "pending"   // Marathon may still be scheduling, and Stadion is not scheduling yet.
	phaseActive    phase = "active"    // Stadion is scheduling.
	phaseStopping  phase = "stopping"  // A revert is waiting for the servers to stop. It can still be canceled.
	phaseReverting phase = "reverting" // Marathon may be scheduling again, and definitions are being reapplied.
	phaseReverted  phase = "reverted"  // Marathon is scheduling.
)

// record is the stored description of a takeover or an import. It contains no credentials.
type record struct {
	Phase    phase              `json:"phase"`
	Version  core.CompatVersion `json:"marathonVersion"`
	URL      string             `json:"marathonUrl"`
	Identity Identity           `json:"identity"`
	Fence    *fenceRecord       `json:"fence,omitempty"` // nil after "stadion import" and after a revert
	// Progress holds the results of a revert, by the kind and ID of each item. IsReapplied is true once all are settled.
	Progress    map[string]progress `json:"progress,omitempty"`
	IsReapplied bool                `json:"reapplied,omitempty"`
	IsCanceled  bool                `json:"canceled,omitempty"` // the takeover was called off before Stadion had scheduled
	IsRepeated  bool                `json:"repeated,omitempty"` // the takeover follows a revert or a cancellation
	// Changing names the apps and pods that clients have changed most often while the takeover was pending.
	Changing string `json:"changing,omitempty"`
	// PlannedAt is when the revert began. A repeated run judges the stored instances as of that time.
	PlannedAt core.Timestamp `json:"plannedAt,omitzero"`
	// Retirements holds the machines on which Marathon's retirement has begun or finished, by host.
	Retirements map[string]Retirement `json:"retirements,omitempty"`

	stored []byte // the value in etcd; nil if the record has not been stored
}

// role returns Marathon's --mesos_role.
func (r *record) role() string { return *cmp.Or(r.Identity.Role, new("*")) }

// isHandedBack reports whether Marathon has all of Stadion's changes, so that another takeover would lose none.
func (r *record) isHandedBack() bool {
	if r.Phase == phaseReverting {
		return r.IsReapplied
	}
	return r.Phase == phaseReverted
}

// isRepeated reports whether a takeover on this record follows a revert or a cancellation. The record may be nil.
func (r *record) isRepeated() bool { return r != nil && (r.IsRepeated || r.isHandedBack()) }

// fenceRecord holds what a server needs to continue an interrupted takeover.
type fenceRecord struct {
	ZooKeeper string            `json:"zookeeper"`
	PlacedBy  string            `json:"placedBy"` // address written to the fence while the takeover is pending
	Scheme    string            `json:"scheme"`   // http or https, as used between Marathon's servers
	Leader    latch.Participant `json:"leader"`   // the Marathon leader whose state was read
	Revision  int64             `json:"revision"` // of the root group in ZooKeeper, before Marathon was read
	// Standbys holds the host:port of the other Marathons that took part in the election.
	Standbys []string `json:"standbys,omitempty"`
}

// Members describes the Marathons of a cluster that has been taken over, including the retired ones.
type Members struct {
	Scheme    string   // of the addresses
	Addresses []string // each Marathon's own name, as host:port
}

// members returns the Marathons of the takeover, the former leader first, followed by the participants that have joined since.
func (f *fenceRecord) members(participants ...latch.Participant) Members {
	addresses := append([]string{f.Leader.Address}, f.Standbys...)
	for _, p := range participants {
		if !slices.Contains(addresses, p.Address) {
			addresses = append(addresses, p.Address)
		}
	}
	return Members{Scheme: f.Scheme, Addresses: addresses}
}

// Identity holds the settings that identify a framework to Mesos. Stored definitions also depend on these settings. A
// nil field means that the value is unknown.
type Identity struct {
	FrameworkName *string `json:"frameworkName,omitempty"`
	Role          *string `json:"role,omitempty"`
	Principal     *string `json:"principal,omitempty"` // empty if the framework has no principal
	// Master is Marathon's --master without credentials. It is only the default for a revert and is never compared.
	Master string `json:"master,omitempty"`
	// Features is Marathon's --enable_features. Only the plan of a revert uses it.
	Features []string `json:"features"`
}

// identityOf returns the identity of the Marathon that src was read from.
func identityOf(src *importer.Source, info importer.Info) Identity {
	id := Identity{Role: new(cmp.Or(info.Role, "*")), Master: masterOf(info.Raw, info.MesosURL)}

	var reported struct {
		Config struct{ Features []string } `json:"marathon_config"`
	}
	_ = json.Unmarshal(info.Raw, &reported) // An invalid response leaves the features unknown.
	id.Features = reported.Config.Features

	if info.FrameworkName != "" {
		id.FrameworkName = &info.FrameworkName
	}

	// If the Mesos master lets us see the framework's tasks, it also lets us see the principal. In that case, an empty
	// principal means that the framework has no principal, and not that it is hidden.
	if m := src.Mesos; m != nil && (m.Principal != "" || len(m.Running) > 0) {
		id.Principal = &m.Principal
	} else if info.Principal != "" {
		id.Principal = &info.Principal
	}
	return id
}

// check returns an error that lists every server flag whose value differs from Marathon's identity.
func (marathon Identity) check(server Identity) error {
	var remedies []string
	for _, setting := range []struct {
		flag       string
		want, have *string
	}{
		{"framework_name", marathon.FrameworkName, server.FrameworkName},
		{"mesos_role", marathon.Role, server.Role},
		{"mesos_authentication_principal", marathon.Principal, server.Principal},
	} {
		want, have := setting.want, setting.have
		if want == nil || have == nil || *want == *have {
			continue
		}

		if *want == "" {
			remedies = append(remedies, fmt.Sprintf("remove --%s %s", setting.flag, ShellQuote(*have)))
		} else {
			remedies = append(remedies, fmt.Sprintf("set --%s %s (it is %q)", setting.flag, ShellQuote(*want), *have))
		}
	}

	if len(remedies) == 0 {
		return nil
	}
	return rejectf("this server's flags contradict those of the Marathon that it replaces: %s. If the change is "+
		"intended, add --disable_takeover_identity_check", strings.Join(remedies, "; "))
}

// RejectedError is an error that only the operator can resolve, so trying again with the same flags does not help.
type RejectedError struct{ error }

// Unwrap returns the cause.
func (e RejectedError) Unwrap() error { return e.error }

func rejectf(format string, args ...any) error { return RejectedError{fmt.Errorf(format, args...)} }

// IsRejected reports whether err is a RejectedError or a missing permission in ZooKeeper.
func IsRejected(err error) bool {
	_, ok := errors.AsType[RejectedError](err)
	return ok || errors.Is(err, latch.ErrNotPermitted)
}

// ErrStopping means that a revert has asked the servers to stop. The revert may still be canceled.
var ErrStopping = errors.New(`"stadion takeover revert" is handing the cluster back to Marathon; if that command ` +
	"was interrupted, run it again")

// readRecord returns the stored record, or nil if there is none.
func readRecord(ctx context.Context, s *store.Store) (*record, error) {
	stored, err := s.Takeover(ctx)
	if stored == nil || err != nil {
		return nil, err
	}

	r := &record{stored: stored}
	if err := json.Unmarshal(stored, r); err != nil {
		return nil, rejectf("decode the takeover record in etcd: %w", err)
	}
	return r, nil
}

// setPhase stores the record with a new phase. It fails if another process has changed the record since it was read.
func (r *record) setPhase(ctx context.Context, s *store.Store, p phase) error {
	next := *r
	next.Phase = p
	encoded, err := json.Marshal(next)
	if err != nil {
		return err
	}

	if err := s.SwapTakeover(ctx, r.stored, encoded); err != nil {
		return err
	}
	r.Phase = p
	r.stored = encoded
	return nil
}

// saveIfChanged stores the record if it differs from the stored one.
func (r *record) saveIfChanged(ctx context.Context, s *store.Store) error {
	encoded, err := json.Marshal(r)
	if err != nil || string(encoded) == string(r.stored) {
		return err
	}
	return r.setPhase(ctx, s, r.Phase)
}

// checkNotReverted returns an error if a revert has begun. From then on, no server may schedule tasks.
func (r *record) checkNotReverted() error {
	switch {
	case r.Phase == phaseStopping:
		return ErrStopping
	case r.isHandedBack():
		return rejectf("this cluster has been handed back to Marathon, so the state in etcd is out of date. To take " +
			`it over again, run "stadion takeover start"`)
	case r.Phase == phaseReverting:
		return rejectf("the revert has not finished, so Marathon may lack changes that were made in Stadion; " +
			`run "stadion takeover revert" again`)
	}
	return nil
}

// IsActive reports whether a takeover has finished. It returns an error if an unfinished revert prevents another takeover.
func IsActive(ctx context.Context, s *store.Store) (bool, error) {
	r, err := readRecord(ctx, s)
	if err != nil || r == nil || r.isHandedBack() {
		return false, err
	}
	return r.Phase == phaseActive, r.checkNotReverted()
}

// IsAbsentOrReverted reports whether no takeover has begun, or the last one has been canceled or reverted completely.
func IsAbsentOrReverted(ctx context.Context, s *store.Store) (bool, error) {
	r, err := readRecord(ctx, s)
	return err == nil && (r == nil || r.Phase == phaseReverted), err
}

// CheckRecord returns an error if a server with these options must not run on the stored state. It can be called
// without being the leader, so a misconfigured standby fails at startup instead of when it is elected.
func CheckRecord(ctx context.Context, s *store.Store, o Options) error {
	_, err := readAndCheckRecord(ctx, s, o)
	return err
}

func readAndCheckRecord(ctx context.Context, s *store.Store, o Options) (r *record, err error) {
	isEmpty := true
	// Check whether the store is empty before reading the record. A takeover on another server writes the record before
	// any other key. If that takeover has made the store non-empty, the read below is therefore certain to find its
	// record.
	if o.URL != "" {
		if isEmpty, err = s.IsEmpty(ctx); err != nil {
			return nil, err
		}
	}

	r, err = readRecord(ctx, s)
	switch {
	case err != nil:
		return nil, err
	case r == nil && isEmpty:
		return nil, nil
	case r == nil:
		return nil, rejectf("--takeover_from needs an empty store, but etcd already holds the state of another " +
			"cluster; use a different --etcd_prefix")
	case r.isHandedBack() && o.URL != "":
		return r, checkConfirmed(ctx, s, o, r)
	case r.Phase == phasePending && o.URL == "":
		return nil, rejectf("the takeover from %s has not finished; start this server with --takeover_from to "+
			`continue it, or run "stadion takeover revert" to cancel it`, r.URL)
	case r.Phase == phaseActive && r.Fence == nil && o.URL != "":
		return nil, rejectf(`the state in etcd comes from "stadion import", so --takeover_from would not fence ` +
			"Marathon off; remove the flag, or use a new --etcd_prefix")
	}

	if err := r.checkNotReverted(); err != nil || o.SkipIdentityCheck {
		return r, err
	}
	return r, r.Identity.check(o.Identity)
}

// WatchRecord returns an error as soon as a revert asks the servers to stop, and nil when ctx is canceled. It returns
// nil at once if the state does not come from Marathon, and as soon as Marathon has been retired. In both cases, no revert can follow.
func WatchRecord(ctx context.Context, s *store.Store) error {
	for {
		// Ignore read errors, because the store already reports etcd outages.
		if r, err := readRecord(ctx, s); err == nil {
			if r == nil || r.isRetired() {
				return nil
			}
			if err := r.checkNotReverted(); err != nil {
				return err
			}
		}
		if !ctxtime.Sleep(ctx, time.Second) {
			return nil
		}
	}
}

// NewImport returns an in-memory store that contains st, which must have been built from src. The store also records
// Marathon's identity and the baseline for a revert.
func NewImport(ctx context.Context, marathonURL string, src *importer.Source, st *state.State, info importer.Info) (
	*store.Store, error) {
	encoded, err := json.Marshal(record{
		Phase:    phaseActive,
		Version:  st.CompatVersion(),
		URL:      WithoutCredentials(marathonURL),
		Identity: identityOf(src, info),
	})
	if err != nil {
		return nil, err
	}

	s, err := store.NewImported(ctx, st.Flush(), encoded)
	if err != nil {
		return nil, err
	}
	return s, storeBaseline(ctx, s, &st.View)
}

// storeBaseline records a state as the one that Marathon knows.
func storeBaseline(ctx context.Context, s *store.Store, v *state.View) error {
	encoded, err := json.Marshal(baselineOf(v))
	if err != nil {
		return err
	}
	return s.SetTakeoverBaseline(ctx, encoded)
}
