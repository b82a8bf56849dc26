package handlers

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/engines"
	"stadion/marathonapi/status/gateways"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/status/search"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// statusRoutes are the routes that the web UI and the command line are built on.
var statusRoutes = []Route{
	statusRoute("", "get a summary of the cluster", (*Server).getCluster, "embed"),
	statusRoute("/apps", "search apps, pods and groups and list their status",
		func(s *Server, r *request, in *status.Reader) (*types.StatusList, error) {
			group, err := r.idParam("group")
			if err != nil {
				return nil, err
			}

			cluster := s.gatewayService().ReachCluster(r.caller())
			in.Reach = s.gatewayService().ReachCheck(cluster)
			query, err := s.parseSearch(r, cluster)
			if err != nil {
				return nil, err
			}

			list, err := in.List(status.Query{
				Group:        cmp.Or(group, core.Root),
				Search:       query,
				Members:      r.hasEmbed("members"),
				Sort:         r.QueryParam("sort"),
				Flat:         r.boolParam("flat"),
				Dependencies: r.hasEmbed("dependencies"),
			})
			if err != nil {
				return nil, err
			}

			if r.hasEmbed("urls") {
				s.gatewayService().AddMainURLs(list.Rows, r.snap, cluster, in.Now)
			}
			if r.hasEmbed("terminations") {
				list.Terminations = in.Terminations(list.Sum.ID, list.Rows)
			}
			return list, nil
		}, "group", "q", "sort", "flat", "embed", "offset", "limit"),
	statusRoute("/apps/{id+}", "get the status and diagnosis of an app, pod or group",
		func(s *Server, r *request, in *status.Reader) (*types.StatusDetail, error) {
			id, _ := r.id()
			facts := s.clusterFacts(r)
			in.Reach = s.gatewayService().ReachCheck(facts.Reach)
			detail, err := in.Detail(id, r.QueryParam("version"))
			if err != nil {
				return nil, err
			}

			if r.caller().MayView(id) {
				s.addAddresses(detail, r.snap, facts.Reach, in.Now)
				addFindings(detail, facts)
				addPostponedDeletion(detail, s.newCall(r).DescribeDeletion(string(id)))
				detail.Facts = append(detail.Facts, engines.ServiceFacts(s.engineService().ServiceOf(id))...)
				detail.Autoscaler = s.autoscalerOf(r, id)
				detail.Notes = append(detail.Notes, detail.Unobserved...)
			}
			return detail, nil
		}, "version", "embed"),
	statusRoute("/instances", "list current and terminated instances, least healthy first",
		func(_ *Server, r *request, in *status.Reader) (*types.InstanceList, error) {
			id, err := r.idParam("app")
			if err != nil {
				return nil, err
			}
			group, err := r.idParam("within")
			if err != nil {
				return nil, err
			}
			return in.Instances(id, group, r.QueryParam("host")), nil
		}, "app", "within", "host", "embed", "offset", "limit"),
	statusRoute("/instances/{instance}", "get an instance and its history",
		func(_ *Server, r *request, in *status.Reader) (*types.InstanceStatus, error) {
			return in.Instance(r.vars["instance"])
		}, "embed"),
	statusRoute("/history", "list the events in the cluster and their authors", getHistory, "since", "offset", "limit"),
	statusRoute("/history/{id+}", "list the events of an app, pod or group", getHistory, "since", "offset", "limit"),
	statusRoute("/releases/{id+}", "list the releases of an app or pod with their authors and outcomes",
		func(_ *Server, r *request, in *status.Reader) (*types.ReleaseList, error) {
			id, _ := r.id()
			return in.Releases(id)
		}, "offset", "limit"),
	statusRoute("/charts", "get the figures of an app, pod, group, instance or the cluster over time", getCharts,
		"id", "instance", "period"),
	statusRoute("/deployments", "list running and finished deployments",
		func(_ *Server, _ *request, in *status.Reader) (*types.DeploymentList, error) {
			return in.Deployments(), nil
		},
		"offset", "limit"),
	statusRoute("/deployments/{id}", "get the steps and progress of a deployment",
		func(_ *Server, r *request, in *status.Reader) (*types.DeploymentStatus, error) {
			app, err := r.namedApp()
			if err != nil {
				return nil, err
			}
			return in.Deployment(r.vars["id"], app)
		}, paramApp),
	statusRoute("/canaries", "list the deployments whose canaries in a group wait for a promotion", getCanaries, "group"),
	statusRoute("/diff", "compare two versions, apps or groups",
		func(_ *Server, r *request, in *status.Reader) (*types.Diff, error) {
			return in.Diff(r.QueryParam("a"), r.QueryParam("b"))
		}, "a", "b", "offset", "limit"),
	{
		Method: "GET", Pattern: "/v2/health", Produces: jsonOnly, IsExtension: true,
		Summary:  "check that the leader can store changes; 503 if it cannot (extension)",
		Response: openapi.SchemaOf[types.Health](), Needs: needAny, handle: (*Server).getHealth,
	},
	{
		Method: "GET", Pattern: types.InstallationPath, Produces: jsonOnly, IsExtension: true,
		Summary:  "check the servers and etcd members, even without a leader (extension)",
		Response: openapi.SchemaOf[types.Installation](), Needs: needSystem, handle: (*Server).getInstallation,
	},
	{
		Method: "POST", Pattern: "/v2/changes",
		Query:    []string{"force", "dryRun", "embed", paramCanary, paramRollback, paramAnyway},
		Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary:  "apply an action to apps, pods and groups in one deployment (extension)",
		Body:     openapi.SchemaOf[types.Change](),
		Response: changedSchema, Needs: needChangeBelow,
		handle: (*Server).applyChange,
	},
}

// statusRoute returns a GET route below /v2/status that responds with the result of read.
func statusRoute[T any](path, summary string, read func(*Server, *request, *status.Reader) (*T, error),
	query ...string) Route {
	return Route{
		Method: "GET", Pattern: "/v2/status" + path, Query: query, Produces: jsonOnly, IsExtension: true,
		Summary: summary + " (extension)", Response: openapi.SchemaOf[T](), Needs: needAny,
		handle: func(s *Server, r *request) (err error) {
			reader := s.statusReader(r)
			reader.Offset, reader.Limit, err = r.pageParams()
			if err != nil {
				return err
			}

			result, err := read(s, r, reader)
			if err != nil {
				return err
			}
			return r.respond(http.StatusOK, result)
		},
	}
}

// addAddresses completes the status of an app or pod with its URLs, and with the reports of gateways that it lacks.
func (s *Server) addAddresses(d *types.StatusDetail, snap *state.Snapshot, cluster *reach.Cluster, now core.Timestamp) {
	if spec, exists := snap.Spec(d.ID); exists {
		d.HostURL = cluster.URL(spec)
	}

	d.Tunnel = s.engineService().TunnelTo(s.engineService().ServiceOf(d.ID))
	d.URL, d.URLs = s.gatewayService().AdvertisedURLs(snap, d.ID, now)
	d.PossibleURL = s.gatewayService().PossibleURL(snap, d.ID, now)
	d.Unobserved = s.gatewayService().DescribeUnobserved(snap, d.ID, now)
}

func (s *Server) statusReader(r *request) *status.Reader {
	framework, _ := s.cfg.Flags["framework_name"].(string)
	etcd := s.etcd()
	now := core.NewTimestamp(s.now())
	return &status.Reader{
		View:               &r.snap.View,
		Offers:             s.cfg.Offers,
		Framework:          discovery.FrameworkDomain(framework),
		Now:                now,
		SecretPattern:      s.cfg.SecretPattern,
		IsStoreUnavailable: etcd.UnresponsiveSeconds > 0 || etcd.WriteError != "",
		Usage:              s.usage(),
		Traffic:            &s.traffic,
		Figures:            &s.figures,
		Archive:            s.archive(),
		GatewayOutages:     s.gatewayService().OutagesBySpec(r.snap, now),
		AreGatewaysSilent:  s.gateways.AreAllSilent(r.snap, now),
		ReadsMarathonLB:    len(s.cfg.MarathonLB) > 0,
		EmbedUsage:         r.hasEmbed("usage"),
		AgentsNeeded:       s.agentsNeeded,
		CanView:            r.caller().MayView,
		CanViewJob:         r.caller().MayViewJobKey,
		CanViewBelow:       func(id core.PathID) bool { return r.actor.AllowedBelow(auth.View, id) },
	}
}

// pageParams returns the offset and limit parameters of a paginated list.
func (r *request) pageParams() (offset, limit int, err error) {
	offset, err = r.intParam("offset", 0, math.MaxInt32)
	if err != nil {
		return 0, 0, err
	}
	limit, err = r.intParam("limit", 0, types.MaxStatusLimit)
	if err != nil {
		return 0, 0, err
	}
	return offset, cmp.Or(limit, types.DefaultLimit), nil
}

// idParam parses a query parameter as an ID. It returns "" if the parameter is missing.
func (r *request) idParam(name string) (core.PathID, error) {
	if r.QueryParam(name) == "" {
		return "", nil
	}

	id, err := core.ParsePath(r.QueryParam(name), core.Root)
	if err != nil {
		return "", badRequest(name + " must be a valid ID: " + err.Error())
	}
	return id, nil
}

func getHistory(_ *Server, r *request, reader *status.Reader) (*types.History, error) {
	var since core.Timestamp
	if value := r.QueryParam("since"); value != "" {
		t, err := time.Parse(time.RFC3339, value)
		if err != nil {
			return nil, badRequest("The query parameter since must be a time such as 2026-01-31T12:00:00Z.")
		}
		since = core.NewTimestamp(t)
	}

	id, _ := r.id()
	return reader.History(id, since)
}

// getCluster returns the cluster summary that appears at the top of every UI page. With embed=details, it adds the data
// for the cluster page. With embed=installation as well, the problems include the leader's last check of the servers and etcd.
func (s *Server) getCluster(r *request, _ *status.Reader) (*types.Cluster, error) {
	return s.describeCluster(r.caller(), requestedScope(r)), nil
}

// describeCluster returns the parts of the cluster's status that are within a scope and that the user may view.
func (s *Server) describeCluster(r access.Request, scope overview.ProblemScope) *types.Cluster {
	now := core.NewTimestamp(s.now())
	hasDetails := scope >= overview.ScopeDetails

	c := &types.Cluster{Name: s.cfg.ClusterName, Now: now, Version: s.cfg.BuildRef}
	c.Leader, _ = s.leader.Leader()
	c.AlertsOn = s.cfg.AlertReceivers != nil
	c.Alerts = overview.CountVisibleAlerts(r)
	if r.Actor != nil {
		c.User = r.Actor.Name
	}

	for d := range r.Snap.Deployments() {
		if r.MayViewDeployment(d) {
			c.Deployments++
		}
	}

	for _, engine := range s.cfg.Offers.Engines {
		conn := r.Snap.Connection(engine.Name)
		c.Engines = append(c.Engines, types.Engine{Name: engine.Name.String(), Connected: conn.Connected, URL: conn.MasterURL})
	}
	c.SafeMode = len(r.Snap.SafeModes()) > 0

	for _, p := range s.overviewService().Problems(r, min(scope, allowedScope(r))) {
		if p.Subject == core.Root {
			c.Problems = append(c.Problems, p.Message)
		} else {
			c.AppProblems = append(c.AppProblems, p.Message)
		}
	}

	if hasDetails && r.MayView(core.Root) {
		c.Gateways = s.gateways.Describe(r.Snap, now)
		c.MesosNotes = overview.MesosNotes(r.Snap.Connection(core.Mesos).Survey)
		c.AgentNames = s.gatewayService().DescribeAgentNames(r.Snap)
	}
	if hasDetails {
		c.Move = s.engineService().MoveProgress(r)
		c.RevertObstacles = s.overviewService().ListRevertObstacles(r)
		c.Expiries = s.overviewService().ListExpiries(r, now)
	}

	storage := s.overviewService().StorageStatus(r.Snap)
	c.Stale = storage.Etcd.UnresponsiveSeconds > 0
	if hasDetails && r.Actor.AllowedOnServer(auth.System) {
		c.Storage = &storage
		if r.MayView(core.Root) {
			storage.Largest = overview.LargestUsage(r.Snap)
		}
		if s.standbys != nil {
			resume := limits.Pause(r.Ctx)
			c.Standbys = s.standbys(r.Ctx)
			resume()
		}
	}
	return c
}

// addPostponedDeletion says when a release is going to delete an app or pod. The clause is empty if no release is going to.
func addPostponedDeletion(d *types.StatusDetail, when string) {
	// A deployment describes its own deletions, and a release deletes no persistent volumes.
	if when == "" || d.AwaitsDeletion || d.Resident || d.Definition == nil {
		return
	}

	d.Facts = append(d.Facts, types.Fact{Name: "Deletion", Text: when})
	d.Notes = append(d.Notes, string(d.ID)+" will be deleted "+when+".")
}

// addFindings completes the status of an app or pod with the findings of the table of checks.
func addFindings(d *types.StatusDetail, facts *checks.Cluster) {
	spec, exists := facts.View.Spec(d.ID)
	if !exists {
		return
	}

	d.Unserved = append(d.Unserved, gateways.DescribeUnserved(facts.Reach, spec)...)

	var findings []string
	for _, w := range checks.Run(checks.Spec(spec), facts) {
		findings = append(findings, w.Sentence())
	}
	d.Notes = slices.Concat(findings, facts.Reach.Notes(spec), d.Notes)
}

// parseSearch parses the parameter q of a list of apps.
func (s *Server) parseSearch(r *request, cluster *reach.Cluster) (*search.Query, error) {
	return search.Parse(r.QueryParam("q"), search.Scope{
		View:       &r.snap.View,
		CanView:    r.caller().MayView,
		CanViewJob: r.caller().MayViewJobKey,
		Resolve: func(a routing.Address) ([]reach.Destination, string) {
			return s.searchCache.Resolve(r.snap, cluster, a)
		},
		DeclaredRoutes: func(spec core.RunSpec) []routing.Match { return s.searchCache.DeclaredRoutes(r.snap, spec) },
	})
}

// clusterFacts returns the facts against which the definitions of a request's snapshot are checked.
func (s *Server) clusterFacts(r *request) *checks.Cluster {
	secretProblems := map[offers.SecretSource]string{}
	return &checks.Cluster{
		View:   &r.snap.View,
		Tree:   r.snap,
		Offers: &s.cfg.Offers,
		Reach:  s.gatewayService().ReachCluster(r.caller()),

		MayView: r.caller().MayView,
		SharedNames: func(spec core.RunSpec) []types.Warning {
			return s.admissionService().SharedNameWarnings(r.caller(), spec)
		},
		RevertObstacles:      func(spec core.RunSpec) []string { return s.overviewService().RevertObstaclesOf(r.caller(), spec) },
		UnavailableReceivers: s.admissionService().UnavailableReceivers,
		SecretProblem: func(source offers.SecretSource) string {
			hasPath := func(secret *state.Secret) bool { return secret.Path == source.Path }
			if source.MayBeStored() && slices.ContainsFunc(r.restoredSecrets, hasPath) {
				return ""
			}

			if _, isChecked := secretProblems[source]; !isChecked {
				secretProblems[source] = s.overviewService().SourceProblem(r.caller(), source)
			}
			return secretProblems[source]
		},
	}
}
