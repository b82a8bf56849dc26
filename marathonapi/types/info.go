package types

// Info is the response of GET /v2/info. The keys of its configuration maps depend on the server's version.
type Info struct {
	Name        string         `json:"name"`
	Version     string         `json:"version"`
	BuildRef    string         `json:"buildref"`
	Elected     bool           `json:"elected"`
	Leader      *string        `json:"leader"`      // host:port; nil if there is no leader
	FrameworkID *string        `json:"frameworkId"` // nil before the first registration
	Marathon    map[string]any `json:"marathon_config"`
	ZooKeeper   map[string]any `json:"zookeeper_config"`
	HTTP        map[string]any `json:"http_config"`
	Engines     []EngineInfo   `json:"engines,omitempty"` // only from Stadion, with embed=engine
}

// FrameworkName returns the name under which the server registers with Mesos.
func (i *Info) FrameworkName() string {
	name, _ := i.Marathon["framework_name"].(string)
	return name
}

// MesosLeaderURL returns the URL of the leading Mesos master, or "" if there is none.
func (i *Info) MesosLeaderURL() string {
	for _, engine := range i.Engines { // The flag --mesos_leader_ui_url may name a proxy instead of the master.
		if engine.Name == "mesos" && engine.Address != "" {
			return engine.Address
		}
	}
	url, _ := i.Marathon["mesos_leader_ui_url"].(string)
	return url
}

// EngineInfo describes the server's connection to one engine.
type EngineInfo struct {
	Name        string `json:"name"` // engine name, as used in labels
	Connected   bool   `json:"connected"`
	Address     string `json:"address,omitempty"`
	FrameworkID string `json:"frameworkId,omitempty"`
	Default     bool   `json:"default"` // whether apps that select no engine run on this one
}
