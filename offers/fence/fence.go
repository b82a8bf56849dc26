package fence

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

const (
	// probationPeriod is the time that a displaced scheduler gets to take its engine back.
	probationPeriod = 5 * time.Second
	storeTimeout    = 5 * time.Second
)

// ErrSuperseded means that the engine has another holder and that this server cannot confirm its leadership. The holder
// may be this server's successor, so the installation must neither yield nor take the engine back.
var ErrSuperseded = errors.New("this server may no longer be the leader")

// Config connects a Fence to its term. All functions must be safe for concurrent use.
type Config struct {
	Address string                              // host:port of this server
	Save    func(context.Context, []byte) error // stores the Record; fails unless this server is the leader
	Confirm func(context.Context) error         // fails unless this server is the leader
	Seq     func() uint64                       // returns the number of the last durable batch
	IsEmpty func() bool                         // returns Claim.IsEmpty
	// Quorum returns how long etcd has had a quorum without interruption, and whether it has one now.
	Quorum func() (age time.Duration, isCurrent bool)
	Log    *zap.Logger
}

// Fence guards all engines during one term. It is safe for concurrent use.
type Fence struct {
	cfg        Config
	term       string
	record     atomic.Pointer[Record] // as stored; never modified
	saveMu     sync.Mutex             // serializes the changes of record
	heartbeats atomic.Uint64
	disputes   atomic.Int32 // number of gates that are waiting for another installation
	hasLost    atomic.Bool  // another installation controls an engine, so the term is about to end
}

// Begin stores a new term, which must not have committed a batch yet. The error wraps ErrOccupied if the installation has
// yielded earlier, and is otherwise that of Config.Save.
func Begin(ctx context.Context, cfg Config, r Record) (*Fence, error) {
	if r.Yielded != "" {
		return nil, yieldedError(r.Yielded)
	}
	f := &Fence{cfg: cfg, term: rand.Text()}
	f.record.Store(&r)
	return f, f.update(ctx, func(r *Record) {
		r.Terms = append(r.Terms[max(0, len(r.Terms)-maxTerms+1):], Term{ID: f.term, Installation: r.ID, StartSeq: cfg.Seq()})
	})
}

func yieldedError(reason string) error {
	return fmt.Errorf("%w: %s. This installation has stopped permanently and has left all tasks running. Join its machines to "+
		"the other installation. To use this one instead, stop the other one and start this server once with --recover_framework",
		ErrOccupied, reason)
}

// update stores a change of the record. The change takes effect only if it has been stored.
func (f *Fence) update(ctx context.Context, change func(*Record)) error {
	f.saveMu.Lock()
	defer f.saveMu.Unlock()
	r := *f.record.Load()
	r.Terms = slices.Clone(r.Terms)
	r.Engines = maps.Clone(r.Engines)
	change(&r)
	encoded, _ := json.Marshal(r) // Plain values cannot fail.
	err := f.cfg.Save(ctx, encoded)
	if err == nil {
		f.record.Store(&r)
	}
	return err
}

// AwaitSettled blocks while another installation may be about to win an engine. A change that was accepted during that
// time could be lost. AwaitSettled returns ErrOccupied if the other installation has won, or the error of ctx.
func (f *Fence) AwaitSettled(ctx context.Context) error {
	for f.disputes.Load() > 0 {
		err := sleep(ctx, pollInterval)
		if err != nil {
			return err
		}
	}
	if f.hasLost.Load() {
		return ErrOccupied
	}
	return nil
}

// Gate guards one engine. Admit, Enter and HandleDisplacement must not be called concurrently. A driver without a Gate
// takes its engine unconditionally, as a confirmed takeover does.
type Gate struct {
	fence  *Fence
	engine string

	silent         *Holder // the holder that Admit has found dead; nil after Enter
	hasEntered     bool    // the driver has controlled the engine in this term
	needsProbation bool    // the previous holder may be alive
	wasUnreachable bool    // a read has failed, so the engine may just have been restarted
	displacedTerm  string  // the last term from which the engine was taken back
}

// NewGate returns the gate of an engine. Call it once for each engine.
func (f *Fence) NewGate(engine string) *Gate { return &Gate{fence: f, engine: engine} }

// Installation returns the ID of the installation, or "" for a nil Gate.
func (g *Gate) Installation() string {
	if g == nil {
		return ""
	}
	return g.fence.record.Load().ID
}

// NextClaim returns the claim to publish now, or the zero value for a nil Gate.
func (g *Gate) NextClaim() Claim {
	if g == nil {
		return Claim{}
	}
	f := g.fence
	age, hasQuorum := f.cfg.Quorum()
	if hasQuorum {
		f.heartbeats.Add(1)
	}
	c := Claim{Installation: g.Installation(), Address: f.cfg.Address, Term: f.term, Seq: f.cfg.Seq(), Heartbeat: f.heartbeats.Load()}
	c.IsEmpty = f.cfg.IsEmpty()
	terms := f.record.Load().Terms
	c.Retakes = terms[len(terms)-1].Retakes
	if g.isEstablished() {
		c.Seniority = age
	}
	return c
}

// HasQuorum reports whether etcd has a quorum. A leader without a quorum must not send heartbeats.
func (g *Gate) HasQuorum() bool {
	_, hasQuorum := g.fence.cfg.Quorum()
	return hasQuorum
}

// isEstablished reports whether the installation has controlled the engine with its current state.
func (g *Gate) isEstablished() bool {
	_, hasEntry := g.fence.record.Load().Engines[g.engine]
	return hasEntry
}

// IsReviewed reports whether the state accounts for all tasks on the engine.
func (g *Gate) IsReviewed() bool { return g.fence.record.Load().Engines[g.engine] }

// MarkReviewed records that the scheduler has durably adopted or listed the engine's tasks. It returns the error of Config.Save.
func (g *Gate) MarkReviewed(ctx context.Context) error {
	return g.fence.update(ctx, func(r *Record) { r.Engines[g.engine] = true })
}

// Admit returns nil if the driver may take the engine. An ordinary failover costs one read, and other cases take up to 35
// seconds. If the error wraps ErrOccupied, the server must stop. After any other error, the driver may call Admit again.
func (g *Gate) Admit(ctx context.Context, read Reader) error {
	h, err := read(ctx)
	if g == nil {
		return err
	}
	if err != nil {
		g.wasUnreachable = true
		g.silent = nil
		return err
	}
	if g.isOwn(h) || g.isStillSilent(ctx, h) {
		return nil
	}
	g.fence.disputes.Add(1)
	defer g.fence.disputes.Add(-1)
	err = g.confirmLeadership(ctx)
	switch {
	case err != nil:
		return err
	case g.outranks(h):
		g.fence.cfg.Log.Warn("taking the engine back from another installation", zap.String("engine", g.engine),
			zap.String("scheduler", h.Address))
		g.displacedTerm = h.Term
		g.needsProbation = true
		return g.fence.update(ctx, func(r *Record) {
			r.Engines[g.engine] = false
			r.Terms[len(r.Terms)-1].Retakes++
		})
	case g.hasEntered && h.Presence == Connected && h.Term != "", g.isReplacedBy(h):
		return g.yield(ctx, "the scheduler at "+h.Address)
	}
	return g.succeed(ctx, read, h)
}

// isOwn reports whether there is no sign of another installation. An established installation also takes its framework
// back from a Marathon that was started again, because that Marathon would kill the tasks.
func (g *Gate) isOwn(h Holder) bool {
	return h.Presence == Vacant || h.Term == "" && g.isEstablished() || g.fence.record.Load().contains(h.Claim)
}

// isStillSilent reports whether the holder that Admit has found dead is unchanged.
func (g *Gate) isStillSilent(ctx context.Context, h Holder) bool {
	if g.silent == nil {
		return false
	}
	h, err := h.withHeartbeats(ctx)
	return err == nil && h.Presence == g.silent.Presence && h.isSilentSince(*g.silent)
}

// isReplacedBy reports whether another installation has controlled the engine after this one. That installation has the newer
// state even while it is stopped. An empty installation has nothing to lose, and a restarted master may show an outdated claim.
func (g *Gate) isReplacedBy(h Holder) bool {
	return g.isEstablished() && !h.IsEmpty && h.Presence != Recovering && !g.fence.record.Load().hasHadID(h.Installation)
}

// outranks reports whether this installation wins against a holder that may be alive.
func (g *Gate) outranks(h Holder) bool {
	if h.Presence == Recovering && !g.hasEntered {
		return false // The holder's seniority is unknown until it connects again.
	}
	isOutdatedCopy := h.Installation == g.Installation() && !g.hasEntered
	age, _ := g.fence.cfg.Quorum()
	if h.Term == g.displacedTerm {
		age -= HeartbeatInterval // A published seniority lags, so two installations of the same age would take turns.
	}
	return g.isEstablished() && !isOutdatedCopy && age > h.Seniority
}

// succeed waits until the holder counts as dead, and records that the state may not match the engine.
func (g *Gate) succeed(ctx context.Context, read Reader, h Holder) error {
	g.fence.cfg.Log.Info("checking whether the previous scheduler is alive", zap.String("engine", g.engine),
		zap.String("scheduler", h.Address))
	wasRecovering := h.Presence == Recovering
	h, err := awaitSilence(ctx, read, h, func(h Holder) time.Duration {
		switch {
		case g.fence.record.Load().contains(h.Claim):
			return 0
		case h.Presence == Unknown && g.wasUnreachable:
			return reconnectTimeout
		}
		return h.timeout()
	})
	if err != nil && !errors.Is(err, ErrOccupied) {
		g.wasUnreachable = true
		return err
	}
	confirmErr := g.confirmLeadership(ctx)
	switch {
	case confirmErr != nil:
		return confirmErr
	case err != nil && wasRecovering && g.outranks(h):
		return g.Admit(ctx, read)
	case err != nil && g.isEstablished() && h.Term != "":
		return g.yield(ctx, "the scheduler at "+h.Address)
	case err != nil:
		g.fence.hasLost.Store(true)
		return fmt.Errorf("%w. Nothing was changed on %s. Stop that scheduler first, or use another --master or --kubernetes_namespace",
			err, g.engine)
	case g.isEstablished():
		err = g.fence.update(ctx, func(r *Record) {
			r.ID = rand.Text()
			delete(r.Engines, g.engine)
		})
		if err != nil {
			return err
		}
	}
	g.silent = &h
	g.needsProbation = h.Presence == Connected || h.Presence == Unknown
	return nil
}

func (g *Gate) confirmLeadership(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := g.fence.cfg.Confirm(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSuperseded, err)
	}
	return nil
}

// yield stops all servers of the installation permanently.
func (g *Gate) yield(ctx context.Context, winner string) error {
	g.fence.hasLost.Store(true)
	reason := fmt.Sprintf("%s, which stores its state in a different etcd, has precedence on %s", winner, g.engine)
	err := g.fence.update(ctx, func(r *Record) { r.Yielded = reason })
	if err != nil {
		g.fence.hasLost.Store(false) // The driver tries again.
		return err
	}
	return yieldedError(reason)
}

// Enter is called when the driver has taken the engine, and before it acts. If the previous holder may be alive, Enter
// gives it time to take the engine back, and returns the error of verify. The function verify checks that the driver still
// has the engine. It is nil for a driver that checks this before each write.
func (g *Gate) Enter(ctx context.Context, verify func() error) error {
	if g == nil {
		return nil
	}
	g.hasEntered = true
	g.silent = nil
	if !g.needsProbation || verify == nil {
		return nil
	}
	g.fence.disputes.Add(1)
	defer g.fence.disputes.Add(-1)
	err := sleep(ctx, probationPeriod)
	if err == nil {
		err = verify()
	}
	g.needsProbation = err != nil
	return err
}

// HandleDisplacement is called when the engine reports that another scheduler has taken it. It returns nil if the driver
// should connect again, so that Admit settles the conflict. Otherwise, the error wraps ErrOccupied, or means that the term
// must end as after any failover.
func (g *Gate) HandleDisplacement(ctx context.Context, read Reader) error {
	if g.needsProbation && !g.isEstablished() {
		return g.yield(ctx, "the previous scheduler")
	}
	err := g.confirmLeadership(ctx)
	if err != nil {
		return err
	}
	h, err := read(ctx)
	if err == nil && h.Term == "" {
		return errors.New("the other scheduler has no claim")
	}
	return nil
}
