package fence

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// site is an etcd cluster with its leader.
type site struct {
	t         *testing.T
	store     string
	record    []byte
	seq       uint64
	since     time.Time // start of the quorum
	hasQuorum bool
	isEmpty   bool
	gate      *Gate
}

func newSite(t *testing.T, store string) *site {
	return (&site{t: t}).copyTo(store)
}

// copyTo starts a leader on a copy of the site's data. A clone has the same store name.
func (s *site) copyTo(store string) *site {
	c := &site{t: s.t, store: store, record: s.record, seq: s.seq, since: time.Now(), hasQuorum: true}
	c.want(c.elect(), nil)
	return c
}

func (s *site) elect() error {
	f, err := Begin(s.t.Context(), Config{Address: s.store, Log: zap.NewNop(),
		Save: func(_ context.Context, record []byte) error {
			s.record = record
			return nil
		},
		Confirm: func(context.Context) error {
			if !s.hasQuorum {
				return io.EOF
			}
			return nil
		},
		IsEmpty: func() bool { return s.isEmpty },
		Seq:     func() uint64 { return s.seq },
		Quorum:  func() (time.Duration, bool) { return time.Since(s.since), s.hasQuorum },
	}, ParseRecord(s.record, s.store))
	if err == nil {
		s.gate = f.NewGate("mesos")
	}
	return err
}

func (s *site) want(got, want error) {
	s.t.Helper()
	if !errors.Is(got, want) {
		s.t.Fatalf("%s: error = %v, want %v", s.store, got, want)
	}
}

// alive is the Reader of an engine at which the site renews its claim.
func (s *site) alive(context.Context) (Holder, error) {
	return Holder{Claim: ParseClaim(s.gate.NextClaim().String()), Presence: Connected}, nil
}

// silent returns the Reader of an engine that keeps the site's current claim.
func (s *site) silent(p Presence) Reader {
	return showing(Holder{Claim: s.gate.NextClaim(), Presence: p})
}

func showing(h Holder) Reader { return func(context.Context) (Holder, error) { return h, nil } }

// take takes the engine, and checks the simulated time until the admission and whether the tasks need a review.
func (s *site) take(read Reader, wantWait time.Duration, wantReview bool) {
	s.t.Helper()
	start := time.Now()
	s.want(s.gate.Admit(s.t.Context(), read), nil)
	if time.Since(start) != wantWait || s.gate.IsReviewed() == wantReview {
		s.t.Fatalf("%s: admitted after %v with review %t, want %v and %t", s.store, time.Since(start), !s.gate.IsReviewed(),
			wantWait, wantReview)
	}
	s.want(s.gate.Enter(s.t.Context(), func() error { return nil }), nil)
	s.want(s.gate.MarkReviewed(s.t.Context()), nil)
}

func (s *site) wantYield(read Reader) {
	s.t.Helper()
	s.want(s.gate.Admit(s.t.Context(), read), ErrOccupied)
	s.want(s.gate.fence.AwaitSettled(s.t.Context()), ErrOccupied)
	s.want(s.elect(), ErrOccupied)
}

func TestFence(t *testing.T) {
	for name, run := range map[string]func(ctx context.Context, live *site){
		"a failover does not wait": func(_ context.Context, live *site) {
			live.seq++
			for _, read := range []Reader{live.silent(Connected), live.silent(Recovering), showing(Holder{Presence: Unknown})} {
				live.want(live.elect(), nil)
				live.take(read, 0, false)
			}
		},
		"a copy starts only after the original has died": func(ctx context.Context, live *site) {
			drill := live.copyTo("drill")
			drill.want(drill.gate.Admit(ctx, live.alive), ErrOccupied)
			drill.want(drill.elect(), nil)
			drill.take(live.silent(Connected), silenceTimeout, true)
		},
		"a leader without a quorum is not alive": func(ctx context.Context, live *site) {
			live.want(CheckVacant(ctx, live.alive), ErrOccupied)
			live.hasQuorum = false
			live.want(CheckVacant(ctx, live.alive), nil)
		},
		"an unreadable engine is not silence": func(ctx context.Context, live *site) {
			start := time.Now()
			read := live.silent(Connected)
			live.want(live.copyTo("drill").gate.Admit(ctx, func(ctx context.Context) (Holder, error) {
				if time.Since(start) > time.Second {
					return Holder{}, io.EOF
				}
				return read(ctx)
			}), io.EOF)
		},
		"the original may return to a restarted master": func(ctx context.Context, live *site) {
			start := time.Now()
			read := live.silent(Recovering)
			live.want(CheckVacant(ctx, func(ctx context.Context) (Holder, error) {
				if time.Since(start) > 30*time.Second {
					return live.alive(ctx)
				}
				return read(ctx)
			}), ErrOccupied)
		},
		"only a stopped Marathon is replaced": func(ctx context.Context, live *site) {
			live.want(live.copyTo("import").gate.Admit(ctx, showing(Holder{Presence: Connected})), ErrOccupied)
			live.copyTo("import").take(showing(Holder{Presence: Disconnected}), 0, true)
		},
		"an outdated clone yields": func(_ context.Context, live *site) {
			clone := live.copyTo(live.store)
			live.seq++
			clone.wantYield(live.alive)
		},
		"a fresh clone loses the engine again": func(_ context.Context, live *site) {
			clone := live.copyTo(live.store)
			clone.take(live.alive, 0, false)
			live.take(clone.alive, 0, true)
			clone.wantYield(live.silent(Connected))
		},
		"a rolled-back store reviews the tasks": func(_ context.Context, live *site) {
			old := live.copyTo(live.store)
			live.seq++
			old.seq += 100 // Its own batches must not hide the gap.
			old.want(old.elect(), nil)
			old.take(live.silent(Disconnected), failoverTimeout, true)
		},
		"a healthy majority wins even after a failover": func(_ context.Context, live *site) {
			recovered := live.copyTo("recovered")
			recovered.take(live.silent(Connected), silenceTimeout, true)
			live.want(live.elect(), nil)
			live.take(recovered.alive, 0, true)
			recovered.wantYield(live.alive)
		},
		"lost machines that return yield": func(_ context.Context, live *site) {
			recovered := live.copyTo("recovered")
			recovered.take(live.silent(Connected), silenceTimeout, true)
			live.copyTo(live.store).wantYield(recovered.alive)
		},
		"lost machines also yield to a stopped successor": func(_ context.Context, live *site) {
			recovered := live.copyTo("recovered")
			recovered.take(live.silent(Connected), silenceTimeout, true)
			live.copyTo(live.store).wantYield(recovered.silent(Disconnected))
			live.copyTo(live.store).wantYield(recovered.silent(Connected))
			recovered.isEmpty = true
			live.copyTo(live.store).take(recovered.silent(Disconnected), failoverTimeout, true)
		},
		"a rolled-back store takes its second engine": func(ctx context.Context, live *site) {
			live.want(live.gate.fence.NewGate("kubernetes").MarkReviewed(ctx), nil)
			old := live.copyTo(live.store)
			live.seq++
			old.take(live.silent(Disconnected), failoverTimeout, true)
			old.gate = old.gate.fence.NewGate("kubernetes")
			old.take(live.silent(Connected), silenceTimeout, true)
		},
		"a restarted master does not change the winner": func(_ context.Context, live *site) {
			recovered := live.copyTo("recovered")
			outdated := recovered.silent(Recovering)
			recovered.take(live.silent(Connected), silenceTimeout, true)
			returning := func() Reader {
				start := time.Now()
				return func(ctx context.Context) (Holder, error) {
					if time.Since(start) < time.Second {
						return outdated(ctx)
					}
					return recovered.alive(ctx)
				}
			}
			lost := live.copyTo(live.store)
			time.Sleep(time.Second)
			lost.wantYield(returning())
			live.want(live.elect(), nil)
			live.take(returning(), time.Second, true)
		},
		"a counter is the heartbeat of a constant claim": func(ctx context.Context, live *site) {
			h := Holder{Claim: live.gate.NextClaim(), Presence: Connected}
			drill := live.copyTo("drill")
			h.CountHeartbeats = func(context.Context) (uint64, error) { return 7, nil }
			drill.want(drill.gate.Admit(ctx, showing(h)), nil)
			h.CountHeartbeats = func(context.Context) (uint64, error) { return uint64(time.Now().Unix()), nil }
			drill.want(drill.gate.Admit(ctx, showing(h)), ErrOccupied)
			h.CountHeartbeats = func(context.Context) (uint64, error) { return 0, io.EOF }
			drill.want(CheckVacant(ctx, showing(h)), io.EOF)
			live.want(live.elect(), nil)
			live.take(showing(h), 0, false)
		},
		"a copy that is displaced on probation yields": func(ctx context.Context, live *site) {
			drill := live.copyTo("drill")
			hidden := showing(Holder{Presence: Unknown})
			drill.want(drill.gate.Admit(ctx, hidden), nil)
			drill.want(drill.gate.Enter(ctx, func() error { return io.EOF }), io.EOF)
			drill.want(drill.gate.HandleDisplacement(ctx, hidden), ErrOccupied)
		},
		"a former leader leaves its successor alone": func(ctx context.Context, live *site) {
			successor := live.copyTo(live.store)
			live.hasQuorum = false
			live.want(live.gate.Admit(ctx, successor.alive), ErrSuperseded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				live := newSite(t, "live")
				live.take(showing(Holder{}), 0, true)
				time.Sleep(time.Hour)
				run(t.Context(), live)
			})
		})
	}
}
