package versions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// facts describes a JSON value as a set of lines such as `.apps[].cpus = 0.1`. The elements of a list share one path,
// so their order and number do not matter. Values that differ from run to run are reduced to their form or type.
type facts map[string]bool

var (
	uuidPattern      = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	timestampPattern = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)
	// volatilePath matches the paths of which only the type is compared.
	volatilePath = regexp.MustCompile(`(host|Hostname|hostName|ipAddress|addresses\[\]|slaveId|agentId|leader|` +
		`allocatedHostPort|hostPorts\[\]|mesosStatus|attributes\[\]|(tasks\[\]|task|^)\.ports\[\]|` +
		`averageSeconds|medianSeconds|Count|processed|declined|^\.reason|frameworkId|buildref)$|` +
		`\.lastUnusedOffers\[\]\.offer\.|_config\.`)
)

func mask(s string) string {
	return timestampPattern.ReplaceAllString(uuidPattern.ReplaceAllString(s, "UUID"), "TIME")
}

func factsOf(encoded []byte) facts {
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.UseNumber() // 32 and 32.0 are different types to many clients.
	var value any
	if err := decoder.Decode(&value); err != nil {
		value = string(encoded)
	}
	f := facts{}
	f.add("", value)
	return f
}

func (f facts) add(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		f[path+" is an object"] = true
		for key, child := range v {
			f.add(path+"."+mask(key), child)
		}
	case []any:
		f[path+" is a list"] = true
		for _, child := range v {
			f.add(path+"[]", child)
		}
	case nil:
		f[path+" is null"] = true
	default:
		if volatilePath.MatchString(path) {
			f[fmt.Sprintf("%s is a %T", path, v)] = true
		} else {
			f[fmt.Sprintf("%s = %T %s", path, v, mask(fmt.Sprint(v)))] = true
		}
	}
}

// diff lists the facts that only one side has, except for those that ignored matches.
func diff(recorded, got facts, ignored *regexp.Regexp) string {
	var lines []string
	for prefix, sides := range map[string][2]facts{"missing:    ": {recorded, got}, "unexpected: ": {got, recorded}} {
		for fact := range maps.Keys(sides[0]) {
			if !sides[1][fact] && !ignored.MatchString(fact) {
				lines = append(lines, prefix+fact)
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
