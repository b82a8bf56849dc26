package fence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core/ctxtime"
)

const (
	// probationPeriod is the time that a scheduler which a recovery has displaced gets to take its engine back.
	probationPeriod = 5 * time.Second
	storeTimeout    = 5 * time.Second
)

var (
	// ErrWaiting means that another installation has won, and that this fact is stored.
	ErrWaiting = errors.New("this installation is waiting")
	// ErrSuperseded means that the engine has another holder and that this server cannot confirm its leadership. The holder
	// may be this server's successor.
	ErrSuperseded = errors.New("this server may no longer be the leader")
)

// IsFinal reports whether an error of a Gate must stop the driver. After any other error, the driver may call Admit again.
func IsFinal(err error) bool { return errors.Is(err, ErrOccupied) || errors.Is(err, ErrWaiting) }

// Config connects a Fence to its term. All functions must be safe for concurrent use.
type Config struct {
	Address   string                              // host:port of this server
	Save      func(context.Context, Record) error // fails unless this server is the leader
	HasQuorum func() bool                         // reports whether etcd has recently confirmed the leadership
}

// Fence guards all engines during one term. It is safe for concurrent use.
type Fence struct {
	cfg        Config
	term       int64
	record     atomic.Pointer[Record] // as stored; never modified
	saveMu     sync.Mutex             // serializes the changes of record
	heartbeats atomic.Uint64
}

// Begin returns the fence of a new term, given the stored record. The error wraps ErrWaiting or that of Config.Save.
func Begin(ctx context.Context, cfg Config, r Record) (*Fence, error) {
	f := &Fence{cfg: cfg, term: time.Now().UnixNano()}
	f.record.Store(&r)

	if r.Generation == 0 {
		return f, f.update(ctx, func(r *Record) { r.Generation = firstGeneration(time.Now()) })
	}
	return f, r.WaitError()
}

// Record returns the stored record.
func (f *Fence) Record() Record { return *f.record.Load() }

// FinishRecovery records that the tasks of all engines have been inherited. The error wraps that of Config.Save.
func (f *Fence) FinishRecovery(ctx context.Context) error {
	return f.update(ctx, func(r *Record) {
		r.IsRecovering = false
		r.NeedsCheck = false
	})
}

// update stores a change of the record, which also confirms the leadership. The change takes effect only if it is stored.
func (f *Fence) update(ctx context.Context, change func(*Record)) error {
	f.saveMu.Lock()
	defer f.saveMu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()

	r := f.Record()
	change(&r)
	if err := f.cfg.Save(ctx, r); err != nil {
		return fmt.Errorf("%w: %w", ErrSuperseded, err)
	}

	f.record.Store(&r)
	return r.WaitError()
}

// Gate guards one engine. Admit, Enter and HandleDisplacement must not be called concurrently. A driver without a Gate
// takes its engine unconditionally, as a confirmed takeover does.
type Gate struct {
	fence *Fence

	isNewEngine    bool   // the state has never used the engine
	hasEntered     bool   // the driver has controlled the engine in this term
	needsProbation bool   // a competing scheduler may be alive
	silent         *Claim // the claim that the check of a recovery has found dead
	hasMetRival    atomic.Bool
}

// NewGate returns the gate of an engine, given the stored framework ID. Call it once for each engine.
func (f *Fence) NewGate(frameworkID string) *Gate {
	return &Gate{fence: f, isNewEngine: frameworkID == ""}
}

// NextClaim returns the claim to publish now, or the zero value for a nil Gate.
func (g *Gate) NextClaim() Claim {
	if g == nil {
		return Claim{}
	}

	f := g.fence
	if g.HasQuorum() {
		f.heartbeats.Add(1)
	}
	return Claim{Generation: f.Record().Generation, Address: f.cfg.Address, Term: f.term, Heartbeat: f.heartbeats.Load()}
}

// HasQuorum reports whether etcd has a quorum. A leader without a quorum must not send heartbeats.
func (g *Gate) HasQuorum() bool { return g.fence.cfg.HasQuorum() }

// IsUnfamiliar reports whether another scheduler may have launched tasks that the state lacks.
func (g *Gate) IsUnfamiliar() bool { return g.hasMetRival.Load() || g.fence.Record().IsRecovering }

// AcceptsFramework reports whether the last recovery has agreed to replace the stored framework ID with the given one.
func (g *Gate) AcceptsFramework(id string) bool {
	return g != nil && g.fence.Record().NewFramework == id
}

// Admit returns nil if the driver may take the engine. That costs one read, unless a recovery still needs its check.
func (g *Gate) Admit(ctx context.Context, read Reader) error {
	h, err := read(ctx)
	if g == nil || err != nil {
		return err
	}

	r := g.fence.Record()
	if g.needsCheck(r, h) {
		h, err = CheckVacant(ctx, read)
		if errors.Is(err, ErrOccupied) && h.Generation != 0 {
			// The recovery must not win later, when the holder is stopped.
			return g.yieldTo(ctx, h.Claim)
		}
		if err != nil {
			return err
		}
		g.silent = &h.Claim
	}

	isOtherInstallation := h.Generation != 0 && h.Generation != r.Generation
	g.needsProbation = r.IsRecovering && (isOtherInstallation || h.Presence == Unknown)

	// A state that has never used the engine may take it from another installation only through a recovery.
	isOutranked := h.Generation > r.Generation
	isNewcomer := g.isNewEngine && !g.hasEntered && !r.IsRecovering
	wouldIntrude := isOtherInstallation && isNewcomer
	if isOutranked || wouldIntrude {
		return g.yieldTo(ctx, h.Claim)
	}

	wasDisplaced := g.hasEntered && h.Term != 0 && h.Term != g.fence.term
	if isOtherInstallation || wasDisplaced {
		// A restarted or restored engine can show the claim of an earlier term, which is no sign of a clone.
		isClone := g.hasEntered && h.Generation == r.Generation && h.Term > g.fence.term
		return g.retake(ctx, isClone)
	}
	return r.WaitError()
}

// needsCheck reports whether a recovery must still find out if the holder of the engine is alive.
func (g *Gate) needsCheck(r Record, h Holder) bool {
	if !r.NeedsCheck || g.hasEntered {
		return false
	}
	isKnownDead := g.silent != nil && *g.silent == h.Claim
	return h.Generation < r.Generation && !isKnownDead
}

// yieldTo stores that this installation waits for the given winner.
func (g *Gate) yieldTo(ctx context.Context, winner Claim) error {
	return g.fence.update(ctx, func(r *Record) { r.Winner = &winner })
}

// retake confirms that this server may take the engine from another leader, and outranks that leader if it is a clone.
func (g *Gate) retake(ctx context.Context, isClone bool) error {
	g.hasMetRival.Store(true)
	return g.fence.update(ctx, func(r *Record) {
		if isClone {
			r.Generation++
		}
	})
}

// Enter is called when the driver has taken the engine, and before it acts. Mesos has no compare-and-swap, so after a
// recovery, Enter gives a competing scheduler time to take the engine, and returns the error of verify. The function verify
// checks that the driver still has the engine. It is nil for a driver that checks this before each write.
func (g *Gate) Enter(ctx context.Context, verify func() error) error {
	if g == nil {
		return nil
	}

	g.hasEntered = true
	if !g.needsProbation || verify == nil {
		return nil
	}

	if !ctxtime.Sleep(ctx, probationPeriod) {
		return context.Cause(ctx)
	}
	if err := verify(); err != nil {
		return err
	}
	g.needsProbation = false
	return nil
}

// HandleDisplacement is called when the engine reports that another scheduler has taken it. It returns nil if the driver
// should call Admit again. Any error that is not final means that the term must end as after a failover.
func (g *Gate) HandleDisplacement(ctx context.Context, read Reader) error {
	h, err := read(ctx)
	switch {
	case err != nil || h.Generation != 0:
		isClone := err == nil && h.Generation == g.fence.Record().Generation
		return g.retake(ctx, isClone)
	case g.needsProbation: // The claim is hidden, and the cluster that was thought to be lost is running.
		return g.yieldTo(ctx, Claim{})
	}

	return errors.New("the other scheduler has no claim")
}
