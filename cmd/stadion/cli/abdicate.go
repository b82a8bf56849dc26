package cli

import (
	"errors"
	"net"
	"net/http"
	"time"

	"stadion/cmd/stadion/cli/waiting"
	"stadion/core"
)

// electionTimeout is how long abdicate waits for a new leader.
const electionTimeout = time.Minute

// abdicate makes the leader step down and waits until a leader has been elected. A leader exits when it steps down, and
// it may have been the only server. abdicate therefore also stops waiting if no server accepts connections.
func (c *invocation) abdicate(o *confirmation, _ []string) error {
	former := c.cluster.Leader
	if err := o.confirm(c, "Make leader "+former+" step down", ""); err != nil {
		return err
	}

	// At the address of a Marathon that has been taken over, this endpoint names the leader like that Marathon.
	var before struct{ Leader string }
	if err := c.api.Get(c.ctx, "/v2/leader", &before); err != nil {
		return err
	}
	if err := c.api.Do(c.ctx, http.MethodDelete, "/v2/leader", nil, nil); err != nil {
		return err
	}

	var leader string
	// wasVacant records that there was no leader at some point. If the former leader is reported after that, it has
	// restarted and been elected again.
	wasVacant := false
	err := c.poll(electionTimeout, c.commandf("cluster"), func() (*waiting.Progress, error) {
		var current struct{ Leader string }
		err := c.api.Get(c.ctx, "/v2/leader", &current)

		netErr, isNetError := errors.AsType[*net.OpError](err)
		switch {
		case isNetError && netErr.Op == "dial":
			return nil, nil
		case err == nil && (current.Leader != before.Leader || wasVacant):
			leader = current.Leader
			return nil, nil
		case isKind(err, core.NotFound, core.Unavailable):
			wasVacant = true
		case err != nil && toError(err).Code != exitNoServer:
			return nil, err
		}
		return &waiting.Progress{Text: former + " is stepping down"}, nil
	})

	switch {
	case err != nil:
		return err
	case leader == "":
		c.suggest("%s has stepped down and exited. After it has restarted, show the new leader: %s", former, c.commandf("cluster"))
	default:
		c.log.PrintLine("The leader is now %s.", leader)
	}
	return nil
}
