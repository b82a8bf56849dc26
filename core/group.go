package core

// Group is one node of the group tree. It does not list its children, because they can be found by their IDs. As a
// result, the size of a stored group does not grow with the number of apps.
type Group struct {
	ID           PathID   `json:"id"`
	Dependencies []PathID `json:"dependencies"`
	EnforceRole  *bool    `json:"enforceRole,omitempty"` // only on top-level groups
	// Engine is the name of the stored engine that new apps, pods and jobs in the group inherit. It is empty if the
	// group has no stored engine. Marathon's API does not show this field, and it can be modified only through
	// Change.Engines.
	Engine string `json:"engine,omitempty"`
	// Version is the time of the group's own last change. Clients see the version of the whole tree instead.
	Version Timestamp `json:"version"`
}

// RootVersion records one update of the tree as the difference from the previous version.
type RootVersion struct {
	Version Timestamp     `json:"version"`
	Specs   []SpecChange  `json:"specs,omitempty"`
	Groups  []GroupChange `json:"groups,omitempty"`
	// Amends, if set, is an earlier version of the tree that this update modifies. Clients keep seeing that earlier
	// version, because a PATCH of a group does not create a new version in Marathon's API.
	Amends Timestamp `json:"amends,omitzero"`
}

// SpecChange records how an update changed one spec. From is zero if the spec was created, and To is zero if it was
// removed.
type SpecChange struct {
	ID   PathID    `json:"id"`
	Pod  bool      `json:"pod,omitempty"`
	From Timestamp `json:"from,omitzero"`
	To   Timestamp `json:"to,omitzero"`
	// Undo replaces From in a rollback of the deployment. It is set if the change begins or ends a release, or continues an upgrade.
	Undo *Baseline `json:"undo,omitempty"`
	// IsDeferred marks a removal that has not happened. The spec stays in the tree until the deployment reaches its stop action.
	IsDeferred bool `json:"deferred,omitempty"`
	// FailsWithOthers is set if the change is undone when any release of its deployment fails, even if the spec has finished.
	FailsWithOthers bool `json:"failsWithOthers,omitempty"`
	// Cohort is shared by the specs that the request changes to the same image, and is the ID of one of them. If one of their
	// releases fails, all of these changes are undone.
	Cohort PathID `json:"cohort,omitempty"`
	// PartOf is the version of the release to which a removal belongs. It is 0 for a deletion that was requested on its own.
	PartOf Timestamp `json:"partOf,omitzero"`
}

// HasRemoved reports whether the spec has left the tree.
func (c SpecChange) HasRemoved() bool { return c.To == 0 && !c.IsDeferred }

// GroupChange records how an update changed one group. From is nil if the group was created, and To is nil if it was
// removed.
type GroupChange struct {
	ID   PathID `json:"id"`
	From *Group `json:"from,omitempty"`
	To   *Group `json:"to,omitempty"`
}
