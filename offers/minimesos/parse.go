package minimesos

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// AgentResources parses an agent's configured resources. Any resource that is not configured is taken from defaults.
// The defaults take the place of the values that a Mesos agent would detect automatically.
func AgentResources(configured, defaults string) ([]mesos.Resource, error) {
	list, err := ParseResources(configured, "*")
	if err != nil {
		return nil, err
	}
	fallback, err := ParseResources(defaults, "*")
	if err != nil {
		return nil, err
	}

	named := list
	for _, r := range fallback {
		if !slices.ContainsFunc(named, func(g mesos.Resource) bool { return g.Name == r.Name }) {
			list = append(list, r)
		}
	}
	return list, nil
}

// ParseResources parses an agent's resources. The string is either a JSON list of Resource messages or has the syntax
// of the Mesos --resources flag, such as "cpus:4;mem:4096;ports:[31000-31999];cpus(role):2;tags:{a,b}". An entry
// without a role is reserved for defaultRole. If defaultRole is "" or "*", the entry is unreserved.
func ParseResources(s string, defaultRole string) ([]mesos.Resource, error) {
	s = strings.TrimSpace(s)
	if strings.HasPrefix(s, "[") {
		return parseResourcesJSON(s, defaultRole)
	}

	var out []mesos.Resource
	for _, part := range splitEntries(s) {
		name, value, ok := strings.Cut(part, ":")
		if !ok {
			return nil, fmt.Errorf("resource %q: expected name:value", part)
		}

		name = strings.TrimSpace(name)
		role := defaultRole
		if open := strings.IndexByte(name, '('); open >= 0 {
			if !strings.HasSuffix(name, ")") {
				return nil, fmt.Errorf("resource %q: missing ) after the role", part)
			}
			role = name[open+1 : len(name)-1]
			name = strings.TrimSpace(name[:open])
		}

		r := mesos.Resource{Name: name}
		v, err := parseValue(value)
		if err != nil {
			return nil, fmt.Errorf("resource %q: %w", part, err)
		}
		if v.valueType == mesos.TEXT || name == "" {
			return nil, fmt.Errorf("resource %q: expected a name followed by a number, ranges or a set", part)
		}

		r.Type, r.Scalar, r.Ranges, r.Set = v.valueType.Enum(), v.scalar, v.ranges, v.set
		if err := reserveAndValidate(&r, role); err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// reserveAndValidate statically reserves r for role, unless role is "" or "*", and validates the result.
func reserveAndValidate(r *mesos.Resource, role string) error {
	if role != "" && role != "*" && len(r.Reservations) == 0 {
		r.Reservations = []mesos.Resource_ReservationInfo{{
			Type: mesos.Resource_ReservationInfo_STATIC.Enum(), Role: &role,
		}}
	}
	if msg := validateResource(r); msg != "" {
		return fmt.Errorf("resource %s: %s", formatResource(r), msg)
	}
	return nil
}

func parseResourcesJSON(s, defaultRole string) ([]mesos.Resource, error) {
	var items []json.RawMessage
	if err := json.Unmarshal([]byte(s), &items); err != nil {
		return nil, fmt.Errorf("parse resources as JSON: %w", err)
	}

	out := make([]mesos.Resource, len(items))
	for i, item := range items {
		if err := parseJSON(item, &out[i], "Resource"); err != nil {
			return nil, fmt.Errorf("resource %d: %w", i, err)
		}

		role := defaultRole
		if out[i].Role != nil {
			role = *out[i].Role
		}
		out[i].Role = nil
		if err := reserveAndValidate(&out[i], role); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// ParseAttributes parses an agent's attributes in the syntax of the Mesos --attributes flag, such as
// "rack:r1;zone:{a,b};n:1.5;range:[1-5]".
func ParseAttributes(s string) ([]mesos.Attribute, error) {
	var out []mesos.Attribute
	for _, part := range splitEntries(s) {
		name, value, ok := strings.Cut(part, ":")
		name = strings.TrimSpace(name)
		if !ok || name == "" {
			return nil, fmt.Errorf("attribute %q: expected name:value", part)
		}

		v, err := parseValue(value)
		if err != nil {
			return nil, fmt.Errorf("attribute %q: %w", part, err)
		}
		out = append(out, mesos.Attribute{
			Name:   name,
			Type:   v.valueType,
			Scalar: v.scalar,
			Ranges: v.ranges,
			Set:    v.set,
			Text:   v.text,
		})
	}
	return out, nil
}

// splitEntries splits s at semicolons and newlines, and drops empty parts.
func splitEntries(s string) []string {
	var out []string
	for _, part := range strings.FieldsFunc(s, func(r rune) bool { return r == ';' || r == '\n' }) {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}

type parsedValue struct {
	valueType mesos.Value_Type
	scalar    *mesos.Value_Scalar
	ranges    *mesos.Value_Ranges
	set       *mesos.Value_Set
	text      *mesos.Value_Text
}

// parseValue parses ranges ([1-5, 7-9]), a set ({a, b}), a scalar (1.5) or a text value.
func parseValue(s string) (parsedValue, error) {
	s = strings.TrimSpace(s)
	switch {
	case s == "":
		return parsedValue{}, fmt.Errorf("empty value")
	case strings.HasPrefix(s, "["):
		return parseRanges(s)
	case strings.HasPrefix(s, "{"):
		if !strings.HasSuffix(s, "}") {
			return parsedValue{}, fmt.Errorf("missing } after the set")
		}
		return parsedValue{valueType: mesos.SET, set: &mesos.Value_Set{Item: splitBracketed(s)}}, nil
	}

	if f, err := strconv.ParseFloat(s, 64); err == nil && strings.ContainsAny(s[:1], "0123456789.-+") {
		return parsedValue{valueType: mesos.SCALAR, scalar: &mesos.Value_Scalar{Value: f}}, nil
	}
	return parsedValue{valueType: mesos.TEXT, text: &mesos.Value_Text{Value: s}}, nil
}

// parseRanges parses a value of the form [1-5, 7-9].
func parseRanges(s string) (parsedValue, error) {
	if !strings.HasSuffix(s, "]") {
		return parsedValue{}, fmt.Errorf("missing ] after the ranges")
	}

	ranges := &mesos.Value_Ranges{}
	for _, part := range splitBracketed(s) {
		from, to, hasDash := strings.Cut(part, "-")
		begin, beginErr := strconv.ParseUint(strings.TrimSpace(from), 10, 64)
		end, endErr := strconv.ParseUint(strings.TrimSpace(to), 10, 64)
		isWellFormed := hasDash && beginErr == nil && endErr == nil
		if !isWellFormed || begin > end {
			return parsedValue{}, fmt.Errorf("range %q: expected begin-end", part)
		}
		ranges.Range = append(ranges.Range, mesos.Value_Range{Begin: begin, End: end})
	}
	return parsedValue{valueType: mesos.RANGES, ranges: ranges}, nil
}

// splitBracketed returns the comma-separated items between the brackets that enclose s.
func splitBracketed(s string) []string {
	var out []string
	for _, part := range strings.Split(s[1:len(s)-1], ",") {
		if part = strings.TrimSpace(part); part != "" {
			out = append(out, part)
		}
	}
	return out
}

// ParseDomain parses a fault domain of the form region/zone. It returns nil for an empty string.
func ParseDomain(text string) (*mesos.DomainInfo, error) {
	if text == "" {
		return nil, nil
	}

	region, zone, ok := strings.Cut(text, "/")
	if !ok || region == "" || zone == "" {
		return nil, fmt.Errorf("fault domain %q: expected region/zone", text)
	}
	return &mesos.DomainInfo{FaultDomain: &mesos.DomainInfo_FaultDomain{
		Region: mesos.DomainInfo_FaultDomain_RegionInfo{Name: region},
		Zone:   mesos.DomainInfo_FaultDomain_ZoneInfo{Name: zone}}}, nil
}
