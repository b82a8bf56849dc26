package core

// MesosAccess is the result of checking whether Mesos responds to requests without credentials. Its endpoints show the
// secrets of tasks. A MesosAccess is never modified.
type MesosAccess struct {
	// Problem names a master or an agent that responds without credentials or that could not be checked. It is empty if
	// the leading master and all active agents require credentials.
	Problem string
	// ProtectedAgents holds the IDs of the agents that require credentials. It is set only if Problem is empty.
	ProtectedAgents map[string]bool
}
