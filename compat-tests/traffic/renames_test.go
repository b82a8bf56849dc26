package traffic

import "net/http"

// These functions return the labels that request a route for a host.

func haproxyHost(host string) object {
	return object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host}
}
func traefikHost(host string) object { return object{"traefik.frontend.rule": "Host:" + host} }

func haproxyHosts(host string) object { return haproxyHost(host + ",www." + host) }
func traefikHosts(host string) object { return traefikHost(host + ",www." + host) }

func renameInGroupFile(s *site, group string, app object) (string, int) {
	return s.deploy(object{"id": group, "apps": []object{app}}, "--yes")
}

func renameByPruning(s *site, group string, app object) (string, int) {
	return s.deploy(app, "--prune", group, "--yes")
}

// rejectRename replaces an app with one that has another ID, passes its check and fails every request.
func rejectRename(oldLabels, newLabels func(string) object, rename func(*site, string, object) (string, int)) func(*site) {
	return func(s *site) {
		group := s.id
		s.id, s.instances, s.labels = group+"/old", 1, oldLabels(s.host)
		s.start(s.define(oldVersion, nil))

		renamed := *s
		renamed.id, renamed.labels = group+"/new", newLabels(s.host)
		output, code := rename(s, group, renamed.define(version{Name: "new", ErrorPercent: 100}, nil))

		s.wantExitCode(output, code, 1)
		s.wantMatch("the output of the command", output, `/new failed [1-9]\d* of \d+ requests`)
		s.call("GET", "/v2/apps"+renamed.id, nil, http.StatusNotFound)
		s.wantOldTasks()
		s.wantServedBy("old")
	}
}
