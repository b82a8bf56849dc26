package limits

import (
	"context"
	"sync"

	"stadion/core"
	"stadion/core/fair"
	"stadion/marathonapi/auth"
)

// MaxTaskStreams limits the total number of concurrent log streams, directory listings, downloads and exec sessions.
// Each of these task streams holds a buffer and a connection to an agent.
const MaxTaskStreams = 512

// StreamSet holds the open task streams, so that the server can limit their number and close all of them at once.
type StreamSet struct {
	mu   sync.Mutex
	open map[context.Context]openStream
}

type openStream struct {
	actor  *auth.Actor
	cancel context.CancelCauseFunc
}

// Register adds a stream that an actor has opened. It returns the stream's context and a function that releases the
// stream. It returns an error if the server's limit, or the actor's share of that limit, has been reached.
func (set *StreamSet) Register(ctx context.Context, actor *auth.Actor) (_ context.Context, release func(), _ error) {
	set.mu.Lock()
	defer set.mu.Unlock()

	countOwn := func() (own int) {
		for _, s := range set.open {
			if s.actor != nil && s.actor.Name == actor.Name {
				own++
			}
		}
		return own
	}
	switch {
	case len(set.open) >= MaxTaskStreams:
		return nil, nil, core.Errorf(core.Unavailable,
			"The limit of %d open logs, downloads and commands has been reached. Close one, or try again later.",
			MaxTaskStreams)
	case !actor.IsOperator() && !fair.CanAcquire(MaxTaskStreams, len(set.open), countOwn):
		return nil, nil, core.Errorf(core.Unavailable, "You have %d logs, downloads and commands open, and the "+
			"remaining capacity is reserved for other users. Close one, or try again later.", countOwn())
	}

	if set.open == nil {
		set.open = make(map[context.Context]openStream)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	set.open[ctx] = openStream{actor, cancel}
	return ctx, func() {
		cancel(nil)
		set.mu.Lock()
		defer set.mu.Unlock()
		delete(set.open, ctx)
	}, nil
}

// CloseAll cancels the contexts of all open streams with a reason for their clients.
func (set *StreamSet) CloseAll(reason string) {
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, s := range set.open {
		s.cancel(core.Errorf(core.Unavailable, "The server closed the stream: %s. Try again.", reason))
	}
}
