package requests

import (
	"regexp"
	"slices"
	"strings"
)

// finding is one difference together with the case, the recorded step and Stadion's response.
type finding struct {
	c    recordedCase
	step step
	res  response
	difference
}

func (f finding) marathon() response { return f.step.Answer }

// rejectedWith reports whether Stadion rejects the request with a message that matches the pattern, while Marathon
// responds with another status.
func (f finding) rejectedWith(pattern string) bool {
	return f.kind == kindStatus && f.res.status() >= 400 && f.res.bodyMatches(pattern)
}

// acceptedDespite reports whether Stadion accepts a request that Marathon rejects with a matching message.
func (f finding) acceptedDespite(pattern string) bool {
	return f.kind == kindStatus && f.res.status() < 300 && f.marathon().bodyMatches(pattern)
}

func (f finding) excusedBy(reason string) bool { return strings.Contains(f.step.Excused, reason) }
func (f finding) isAt(pattern string) bool     { return regexp.MustCompile(pattern).MatchString(f.path) }
func (f finding) sends(pattern string) bool    { return regexp.MustCompile(pattern).Match(f.step.JSON) }

func isAccepted(f finding) bool {
	return slices.ContainsFunc(acceptedDifferences, func(r rule) bool { return r.covers(f) })
}

// rule says which findings belong to a row of cmd/stadion/docs/reference-differences.md.
type rule struct {
	name   string
	covers func(finding) bool
}

var acceptedDifferences = []rule{
	{"client-errors-are-4xx", func(f finding) bool {
		return f.marathon().status() >= 500 && f.res.status() >= 400 && f.res.status() < 500
	}},
	{"wrong-types-rejected", func(f finding) bool {
		const notObject = `error\.expected\.jsobject`
		return f.res.bodyMatches(notObject) && !f.marathon().bodyMatches(notObject) || strings.Contains(f.step.Do, "pods") &&
			f.rejectedWith(`"/(volumes\(\d\)/(persistent|host|secret)|scaling/instances).*"Invalid JSON"`)
	}},
	{"unusable-values-rejected", func(f finding) bool {
		return f.rejectedWith(`"error\.m(in|ax)"\],"path":"[^"]*/(shmSize|timeoutSeconds|ports\(\d+\))"`) ||
			f.rejectedWith(`"path":"[^"]*/(external/name|persistent/size)"`)
	}},
	{"unclear-parameters-rejected", func(f finding) bool {
		return f.rejectedWith("Nothing was changed") && !f.res.bodyMatches("parameter force")
	}},
	{"malformed-bodies-rejected", func(f finding) bool {
		return f.rejectedWith("invalid UTF-8|UTF-16 surrogate|unexpected data after the JSON value")
	}},
	{"cross-site-changes-rejected", func(f finding) bool { return f.rejectedWith("Cross-origin write") }},
	{"update-keeps-omitted-resources", func(f finding) bool {
		updates := slices.ContainsFunc(f.c.Steps, func(s step) bool { return s.Do[:3] == "PUT" || s.Do[:3] == "PAT" })
		return f.excusedBy("D-32") || updates && f.isAt("/(executorResources|resourceLimits)$") && f.want == absent
	}},
	{"network-update-keeps-container", func(f finding) bool {
		return f.sends(`"(ipAddress|networks)"`) && !f.sends(`"container":`) &&
			f.acceptedDespite("must either contain")
	}},
	{"resident-resize", func(f finding) bool {
		return f.acceptedDespite(`may not change resource requirements[^}]*/(cpus|mem)"|(cpus|mem) cannot be updated`)
	}},
	{"nested-group-updates", func(f finding) bool {
		const message = "enforceRole cannot be modified"
		return f.marathon().bodyMatches(message) && !f.res.bodyMatches(message) && !f.sends(`"enforceRole": true`)
	}},
	{"nested-group-role", func(f finding) bool { return f.excusedBy("a role that the new top-level group forbids") }},
	{"sound-definitions-accepted", func(f finding) bool {
		return f.acceptedDespite("Health check port indices") && f.sends(`"ports": \[`) ||
			f.acceptedDespite("must be disabled for resident") && f.sends(`"residency"`) && f.step.Do[:4] != "POST" ||
			f.acceptedDespite("not child of") && f.step.Do[:3] == "PUT" && f.sends(`^\{"id": "[^/]`)
	}},
	{"long-fetch-uris", func(f finding) bool { return f.acceptedDespite(`"/fetch\(\d\)/uri"`) }},
	{"check-with-argv", func(f finding) bool { return f.marathon().bodyMatches("ArgvList") }},
	{"rollback-to-tree-version", func(f finding) bool { return f.excusedBy("at a version of the tree") }},
	{"rollback-version", func(f finding) bool { return f.isAt("/version$") && f.want == "<earlier>" }},
	{"dry-run-everywhere", func(f finding) bool { return f.excusedBy("dryRun works on every change") }},
	{"exact-dry-run", func(f finding) bool { return f.excusedBy("dry run announces restarts") }},
	{"force-exceeds-deployment-limit", func(f finding) bool { return f.excusedBy("D-29") }},
	{"regular-expression-dialect", func(f finding) bool {
		return f.rejectedWith("not a valid regular expression") &&
			f.sends(`"LIKE", "[^"]*(\(\?!|\\\\[1ph]|\+\+|1001)`)
	}},
	{"dvdi-message-names-app", func(f finding) bool {
		const message = "Number of instances is limited to 1 when declaring DVDI volumes in app ["
		return strings.HasPrefix(text(f.got), message+"/") && strings.HasPrefix(text(f.want), message+"App")
	}},
	{"cors-listed-origins", func(f finding) bool {
		origin := f.step.Headers["Origin"]
		isListed := origin != nil && *origin == "http://a.example"
		return f.isAt("/access-control-") && f.got == absent && (!isListed || f.want == "")
	}},
	{"plain-text-task-lists", func(f finding) bool {
		return strings.Contains(f.step.Do, "/tasks") && f.res.at("/headers/content-type") == "text/plain"
	}},
	{"stable-order", func(f finding) bool {
		return f.excusedBy("in the order of a hash map") || f.kind == kindOrder &&
			!f.isAt("^/plan$|/(args|argv|fetch|volumes|portDefinitions|portMappings|parameters|containers|steps)$")
	}},
	{"json-error-pages", isContainerPage},
	{"pod-status-timestamps", func(f finding) bool { return f.isAt("/(statusSince|lastUpdated|lastChanged)$") }},
}

// isContainerPage covers the responses that Jetty and Jersey write instead of Marathon. Their status must match.
func isContainerPage(f finding) bool {
	kind, status := text(f.marathon().at("/headers/content-type")), f.marathon().status()
	switch isAllow := f.path == "/headers/allow"; {
	case f.kind == kindStatus:
		return false
	case strings.Contains(kind, "wadl"), strings.Contains(kind, "iso-8859-1"):
		return !isAllow || status == 405
	case kind == "application/octet-stream":
		return f.isAt("^/headers/")
	default:
		return status == 401 || status == 405 && (kind == "" || isAllow)
	}
}
