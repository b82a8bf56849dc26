package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// TestEveryOperationHasRowOrReason compares the table with the generated reference of commands, the OpenAPI document and the
// sections of the web UI.
func TestEveryOperationHasRowOrReason(t *testing.T) {
	sections, err := parseTable(operationsTable)
	if err != nil {
		t.Fatal(err)
	}

	operations := listOperations(t)
	isCovered := map[string]bool{}
	for _, s := range sections {
		for _, r := range s.rows {
			if r.kind == kindSkip && r.label == "" {
				t.Errorf("%s is skipped without a reason", r.operation)
			}
			if !r.isTimed() && r.kind != kindSkip {
				continue
			}

			name := findOperation(operations, r.operation)
			if name == "" && !strings.HasPrefix(r.operation, "stadion __complete") {
				t.Errorf("%s is not a command, route or page", r.operation)
			}
			isCovered[name] = true
			isCovered[strings.Replace(name, " /v1/scheduler/", " /scheduler/", 1)] = true
		}
	}

	// The routes of the web UI only lead to its pages.
	isCovered["GET /ui/{file}"] = true
	for name := range operations {
		if !isCovered[name] {
			t.Errorf("%s needs a row or a reason in operations.txt", name)
		}
	}
}

var routeVariable = regexp.MustCompile(`\{\w+\}`)

// listOperations returns all commands, routes and pages, each with a pattern for its rows.
func listOperations(t *testing.T) map[string]*regexp.Regexp {
	operations := map[string]*regexp.Regexp{}
	find := func(text, pattern string, minimum int) [][]string {
		matches := regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
		if len(matches) < minimum {
			t.Fatalf("found %d matches of %s, want at least %d", len(matches), pattern, minimum)
		}
		return matches
	}

	reference := readFiles(t, "../../cmd/stadion/docs/reference-commands.md")
	for _, m := range find(reference, `(?m)^### (stadion .*)$`, 50) {
		if isOnlyGroup := strings.Contains(reference, "\n"+m[1]+" COMMAND\n"); !isOnlyGroup {
			operations[m[1]] = regexp.MustCompile("^" + m[1] + "( |$)")
		}
	}

	for _, route := range listRoutes(t) {
		parts := routeVariable.Split(route, -1)
		for n := range parts {
			parts[n] = regexp.QuoteMeta(parts[n])
		}
		operations[route] = regexp.MustCompile("^" + strings.Join(parts, "[^?]+") + `(\?|$)`)
	}

	for _, m := range find(readFiles(t, "../../marathonapi/ui/*.go"), `(?m)^\t"([\w.-]*)": +\(\*page\)\.serve`, 10) {
		operations["GET /ui/"+m[1]] = regexp.MustCompile("^GET /ui/" + m[1] + `([/?]|$)`)
	}
	return operations
}

// listRoutes returns the routes in a server's OpenAPI document, in the form "METHOD PATTERN".
func listRoutes(t *testing.T) (routes []string) {
	server := &cluster{url: harness.Dev(t).URL, client: newHTTPClient()}
	var document struct{ Paths map[string]map[string]any }
	if err := server.get("/v2/openapi.json", &document); err != nil {
		t.Fatal(err)
	}

	for path, methods := range document.Paths {
		delete(methods, "parameters")
		for method := range methods {
			routes = append(routes, strings.ToUpper(method)+" "+path)
		}
	}
	return routes
}

// findOperation returns the most specific operation that a row runs, or "" if there is none.
func findOperation(operations map[string]*regexp.Regexp, line string) (best string) {
	countLiterals := func(name string) int { return len(routeVariable.ReplaceAllString(name, "")) }
	for _, name := range slices.Sorted(maps.Keys(operations)) {
		if operations[name].MatchString(line) && countLiterals(name) > countLiterals(best) {
			best = name
		}
	}
	return best
}

func readFiles(t *testing.T, pattern string) string {
	names, _ := filepath.Glob(pattern) // The patterns are valid.
	var all strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
