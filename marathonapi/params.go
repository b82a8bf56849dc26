package marathonapi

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
)

const paramDryRun = "dryRun"

// switches are the parameters of changes that are true or false.
var switches = map[string]bool{paramDryRun: true, "force": true, "partialUpdate": true, "scale": true, "wipe": true}

// misjoined finds a parameter that follows another one after something else than &.
var misjoined = regexp.MustCompile(`[?;]([\w-]+)=`)

// embeds tells whether the client asks for a part of the answer that is not there unasked.
func (r *request) embeds(what string) bool { return slices.Contains(r.QueryParams()["embed"], what) }

// checkQuery refuses a change whose parameters would not do what they look like. Marathon takes every value but true
// for false and drops names it does not know; a trial with dryRun=1 or dryrun=true would then be carried out. Names
// that resemble none of the route's are ignored as ever. dry tells that the change is only to be tried.
func (t *Route) checkQuery(q url.Values) (dry bool, err error) {
	if t.Method == http.MethodGet {
		return false, nil
	}
	known := append([]string{paramDryRun}, t.Query...)
	for _, name := range slices.Sorted(maps.Keys(q)) {
		for _, m := range misjoined.FindAllStringSubmatch(strings.Join(q[name], ""), -1) {
			if slices.ContainsFunc(known, func(k string) bool { return misspelt(m[1], k) }) {
				return false, unclearQuery("The query parameter %s is part of the value of %s: write & before it.",
					m[1], name)
			}
		}
		if !slices.Contains(known, name) {
			if n := slices.IndexFunc(known, func(k string) bool { return misspelt(name, k) }); n >= 0 {
				return false, unclearQuery("Unknown query parameter %s: write %s.", name, known[n])
			}
			continue
		}
		if !switches[name] {
			if slices.Contains(q[name], "") { // as from a script's variable that is not set
				return false, unclearQuery("The query parameter %s must have a value.", name)
			}
			continue
		}
		for _, v := range q[name] {
			plain := strings.EqualFold(v, "true") || strings.EqualFold(v, "false") || v == "" && name != paramDryRun
			if !plain || !strings.EqualFold(v, q[name][0]) {
				return false, unclearQuery("The query parameter %s must be true or false, once, not %q.", name,
					strings.Join(q[name], ", "))
			}
		}
	}
	if dry = strings.EqualFold(q.Get(paramDryRun), "true"); dry && !slices.Contains(t.Query, paramDryRun) {
		return false, unclearQuery("%s %s has no dry run.", t.Method, strings.ReplaceAll(t.Pattern, "+}", "}"))
	}
	return dry, nil
}

func unclearQuery(format string, args ...any) error {
	return badRequest(fmt.Sprintf(format, args...) + " Nothing was changed.")
}

// misspelt tells whether a name was meant to be a known one: written in another way, with one letter too many, too few
// or wrong, or two that changed places, as a part of it (dry) or with more around it (hostname).
func misspelt(name, known string) bool {
	a, b := folded(name), folded(known)
	const swap = 2     // edits
	const shortest = 3 // letters of a part; "_" and "v", which keep caches away, are parts of nothing
	if len(a) >= shortest && (strings.Contains(a, b) || strings.Contains(b, a)) {
		return true
	}
	switch core.Edits(a, b) {
	case 0, 1:
		return true
	case swap:
		return len(a) == len(b) && strings.Compare(sorted(a), sorted(b)) == 0
	}
	return false
}

func sorted(word string) string {
	letters := []byte(word)
	slices.Sort(letters)
	return string(letters)
}

// folded is a name without what is easily mistaken in it: case, hyphens, spaces.
func folded(name string) string {
	return strings.Map(func(c rune) rune {
		if !unicode.IsLetter(c) && !unicode.IsDigit(c) {
			return -1
		}
		return unicode.ToLower(c)
	}, name)
}
