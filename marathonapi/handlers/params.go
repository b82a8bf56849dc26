package handlers

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"stadion/core"
	"stadion/deployments"
	"stadion/marathonapi/types"
)

const (
	paramAnyway     = "anyway"
	paramApp        = "app"
	paramDryRun     = "dryRun"
	paramCanary     = "canary"
	paramRollback   = "rollback"
	paramWithTokens = "withTokens"
)

// boolParams lists the boolean query parameters of write requests that must be true or false.
var boolParams = map[string]bool{paramDryRun: true, "partialUpdate": true, "scale": true, "wipe": true, "keepLast": true,
	"onlyReports":   true,
	paramWithTokens: true, paramAnyway: true}

// lenientParams lists the parameters that are read as in Marathon. Every value except "true" is false, and similar names
// are ignored.
var lenientParams = map[string]bool{"force": true}

// emptyAllowedParams lists the other query parameters of write requests for which an empty value is harmless.
var emptyAllowedParams = map[string]bool{"arguments": true, "embed": true}

// misjoinedParam matches a parameter that was appended to another one with ? or ; instead of &.
var misjoinedParam = regexp.MustCompile(`[?;]([\w-]+)=`)

// hasEmbed reports whether the request has an embed parameter with the given value.
func (r *request) hasEmbed(value string) bool {
	return slices.Contains(r.QueryParams()["embed"], value)
}

// canaryCount returns the value of the canary parameter, or 0 if the request has none.
func (r *request) canaryCount() (int, error) {
	value := r.QueryParam(paramCanary)
	n, ok := deployments.ParseRolloutLabel(value)
	if value != "" && (!ok || n == 0) {
		return 0, invalidQuery("The number of canaries must be a whole number of at least 1, not %q.", value)
	}
	return n, nil
}

// namedApp returns the app or pod in the app parameter, or "" if the request has none.
func (r *request) namedApp() (core.PathID, error) {
	values := r.QueryParams()[paramApp]
	if len(values) == 0 {
		return "", nil
	}

	id, err := core.ParsePath(values[0], core.Root)
	if err != nil || len(values) > 1 {
		return "", invalidQuery("The query parameter app must be the ID of one app or pod, not %q.", strings.Join(values, ", "))
	}
	return id, nil
}

// rollbackPolicy returns the policy that the request states or gets by default, or nil if it has none.
func (r *request) rollbackPolicy() (*core.RollbackPolicy, error) {
	value := r.QueryParam(paramRollback)
	if value == "" && r.isProtected {
		value = types.DefaultRollback
	}
	if value == "" {
		return nil, nil
	}

	policy, err := deployments.ParseRollbackPolicy(value)
	if err != nil {
		return nil, invalidQuery("The query parameter rollback %v, not %q.", err, value)
	}
	return &policy, nil
}

// checkQuery rejects a write request whose query parameters are probably mistyped, and reports whether the request is a
// dry run. It ignores unknown names that do not resemble any of the route's parameters.
//
// The check is stricter than Marathon's. Marathon treats every value except "true" as false and ignores all unknown
// names, so it would really execute a request with dryRun=1 or dryrun=true.
func (t *Route) checkQuery(q url.Values) (dryRun bool, err error) {
	if t.Method == http.MethodGet {
		return false, nil
	}

	known := slices.DeleteFunc(append([]string{paramDryRun}, t.Query...), func(name string) bool { return lenientParams[name] })
	for _, name := range slices.Sorted(maps.Keys(q)) {
		if err := checkParam(name, q[name], known); err != nil {
			return false, err
		}
	}

	dryRun = strings.EqualFold(q.Get(paramDryRun), "true")
	if dryRun && !slices.Contains(t.Query, paramDryRun) {
		return false, invalidQuery("%s %s does not support dry runs.", t.Method, strings.ReplaceAll(t.Pattern, "+}", "}"))
	}
	return dryRun, nil
}

// checkParam checks one query parameter of a write request. The argument known lists the route's parameters.
func checkParam(name string, values, known []string) error {
	for _, m := range misjoinedParam.FindAllStringSubmatch(strings.Join(values, ""), -1) {
		if slices.ContainsFunc(known, func(k string) bool { return isMisspelling(m[1], k) }) {
			return invalidQuery("The query parameter %s is part of the value of %s. Separate parameters with &.", m[1], name)
		}
	}

	if !slices.Contains(known, name) {
		if n := slices.IndexFunc(known, func(k string) bool { return isMisspelling(name, k) }); n >= 0 {
			return invalidQuery("Unknown query parameter %s. Did you mean %s?", name, known[n])
		}
		return nil
	}

	if boolParams[name] {
		return checkBoolParam(name, values)
	}

	// An empty value usually comes from an unset variable in a script.
	if slices.Contains(values, "") && !emptyAllowedParams[name] {
		return invalidQuery("The query parameter %s must have a value.", name)
	}
	return nil
}

// checkBoolParam checks that all values of a boolean query parameter are valid and equal.
func checkBoolParam(name string, values []string) error {
	for _, v := range values {
		isBool := strings.EqualFold(v, "true") || strings.EqualFold(v, "false")
		isAllowedEmpty := v == "" && name != paramDryRun
		isValid := isBool || isAllowedEmpty
		if !isValid || !strings.EqualFold(v, values[0]) {
			return invalidQuery("The query parameter %s must be either true or false, not %q.", name, strings.Join(values, ", "))
		}
	}
	return nil
}

func invalidQuery(format string, args ...any) error {
	return badRequest(fmt.Sprintf(format, args...) + " Nothing was changed.")
}

// isMisspelling reports whether name is probably a misspelling of known. It detects differences in case and
// punctuation, one added, missing or wrong letter, two swapped letters, a substring (dry for dryRun), and a superstring
// (hostname for host).
func isMisspelling(name, known string) bool {
	a, b := normalizeParamName(name), normalizeParamName(known)
	const swapDistance = 2 // edit distance of two swapped letters
	const minSubstring = 3 // shorter names, such as the cache busters "_" and "v", are not matched as substrings

	if len(a) >= minSubstring && (strings.Contains(a, b) || strings.Contains(b, a)) {
		return true
	}

	switch core.EditDistance(a, b) {
	case 0, 1:
		return true
	case swapDistance:
		return len(a) == len(b) && strings.Compare(sortLetters(a), sortLetters(b)) == 0
	}
	return false
}

func sortLetters(word string) string {
	letters := []byte(word)
	slices.Sort(letters)
	return string(letters)
}

// normalizeParamName converts a name to lowercase and removes everything except letters and digits.
func normalizeParamName(name string) string {
	return strings.Map(func(c rune) rune {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) {
			return -1
		}
		return unicode.ToLower(c)
	}, name)
}
