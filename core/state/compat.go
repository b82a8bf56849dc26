package state

import "stadion/core"

const compatKey = "version"

// compatRow is the stored compatibility version.
type compatRow struct {
	Version   core.CompatVersion `json:"version"`
	Callbacks []string           `json:"callbacks,omitempty"` // see EventCallbacks
}

// TableCompat holds the compatibility version in a single row. A state without the row uses the newest version.
var TableCompat = declareTable("compatibility", schema[*compatRow]{
	key:  func(*compatRow) string { return compatKey },
	load: func(s *State, _ string, row *compatRow) { s.compat = row },
	rows: func(v *View, add func(string, *compatRow)) {
		if v.compat != nil {
			add(compatKey, v.compat)
		}
	},
})

// CompatVersion returns the Marathon release that the cluster imitates.
func (v *View) CompatVersion() core.CompatVersion {
	if v.compat == nil {
		return core.CompatNewest
	}
	return v.compat.Version
}

// HasCompatVersion reports whether a compatibility version has been stored.
func (v *View) HasCompatVersion() bool { return v.compat != nil }

// SetCompatVersion stores the Marathon release that the cluster imitates.
func (s *State) SetCompatVersion(version core.CompatVersion) {
	s.compat = &compatRow{Version: version, Callbacks: s.EventCallbacks()}
	s.record(TableCompat, compatKey, s.compat)
}

// EventCallbacks returns the URLs that have subscribed to the event callbacks of Marathon 1.4. The result must not be modified.
func (v *View) EventCallbacks() []string {
	if v.compat == nil {
		return nil
	}
	return v.compat.Callbacks
}

// SetEventCallbacks replaces the URLs that EventCallbacks returns.
func (s *State) SetEventCallbacks(urls []string) {
	s.compat = &compatRow{Version: s.CompatVersion(), Callbacks: urls}
	s.record(TableCompat, compatKey, s.compat)
}
