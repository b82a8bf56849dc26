package agent

import (
	"context"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/offers/fetch"
)

// fetch downloads a command's URIs into the sandbox and makes the task's user the owner of the files. There is no
// fetcher cache, so the cache field is ignored.
func (t *task) fetch(uris []mesos.CommandInfo_URI) error {
	ctx, cancel := context.WithTimeout(t.launchCtx, fetch.Timeout)
	defer cancel()

	select {
	case t.agent.fetchSlots <- struct{}{}:
		defer func() { <-t.agent.fetchSlots }()
	case <-ctx.Done():
		return ctx.Err()
	}

	artifacts := make([]fetch.URI, len(uris))
	for n, u := range uris {
		artifacts[n] = fetch.URI{
			Value:      u.Value,
			Executable: u.GetExecutable(),
			Extract:    u.Extract,
			OutputFile: u.GetOutputFile(),
		}
	}
	if err := fetch.All(ctx, t.sandbox, artifacts); err != nil {
		return err
	}
	return t.user.chownTree(t.sandbox)
}
