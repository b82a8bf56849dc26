package machine

import (
	"slices"

	"stadion/core"
)

// SetCompatVersion changes the Marathon release that the cluster imitates. Running tasks are not affected. The result
// is the previous core.CompatVersion.
type SetCompatVersion struct {
	Version core.CompatVersion
	Force   bool // permits an older version than the current one
}

func (SetCompatVersion) command() {}

// Check returns an error if the command must not be applied to a cluster with the given version.
func (c SetCompatVersion) Check(current core.CompatVersion) error {
	if c.Version.Before(current) && !c.Force {
		return core.Errorf(core.Conflict, "Cannot lower the compatibility version from %s to %s: clients that "+
			"rely on %[1]s can break, and tasks keep the IDs they have. Use force to lower it anyway.",
			current, c.Version)
	}
	return nil
}

func (m *Machine) setCompatVersion(id uint64, c SetCompatVersion) {
	previous := m.state.CompatVersion()
	if err := c.Check(previous); err != nil {
		m.reply(id, nil, err)
		return
	}

	m.state.SetCompatVersion(c.Version)
	if c.Version != previous {
		m.log(false, "", "compatibility version changed from %s to %s", previous, c.Version)
	}

	m.reply(id, previous, nil)
}

// initCompatVersion stores the configured initial version if the cluster is new, meaning that it has no stored version
// and has never had an app or pod. It runs before the first snapshot is taken, so that even the first request gets the
// defaults of that version.
func (m *Machine) initCompatVersion() {
	initial := m.cfg.InitialCompatVersion
	isNewCluster := !m.state.HasCompatVersion() && m.state.TreeVersion() == 0
	if isNewCluster && initial != core.CompatNewest {
		m.state.SetCompatVersion(initial)
	}
}

func (m *Machine) warnOfUnusedInitialVersion() {
	initial := m.cfg.InitialCompatVersion
	current := m.state.CompatVersion()
	if initial != core.CompatNewest && initial != current {
		m.log(true, "", "--initial_compat_version %s has no effect on this existing cluster, which has version %s",
			initial, current)
	}
}

// MaxEventCallbacks limits the number of URLs that can subscribe to event callbacks.
const MaxEventCallbacks = 256

// SetEventCallback subscribes a URL to the event callbacks of Marathon 1.4, or unsubscribes it. It has no result, and fails
// with the kind LimitReached above MaxEventCallbacks.
type SetEventCallback struct {
	URL          string
	IsSubscribed bool
}

func (SetEventCallback) command() {}

func (m *Machine) setEventCallback(c SetEventCallback) error {
	urls := slices.Clone(m.state.EventCallbacks())
	n := slices.Index(urls, c.URL)
	wasSubscribed := n >= 0
	if c.IsSubscribed == wasSubscribed {
		return nil
	}

	if !c.IsSubscribed {
		m.state.SetEventCallbacks(slices.Delete(urls, n, n+1))
		return nil
	}

	if len(urls) >= MaxEventCallbacks {
		return core.Errorf(core.LimitReached, "The limit of %d event callbacks is reached. Remove unused callbacks "+
			"with DELETE /v2/eventSubscriptions.", MaxEventCallbacks)
	}
	m.state.SetEventCallbacks(append(urls, c.URL))

	return nil
}
