package definitions

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

// decoder holds the state of decoding one request body.
type decoder struct {
	source *source
	schema violations // missing fields, wrong types and values out of bounds
	// ruleViolations holds violations of rules that can be detected only while decoding, such as an invalid string as a
	// resource limit. They are kept apart from the schema violations because Marathon reports them in the stage of
	// requestRules.
	ruleViolations violations
	// ignored holds the schema violations that Marathon silently ignores. Stadion reports them if the body has no other
	// violations.
	ignored  violations
	hints    violations         // causes of schema violations that Marathon's response leaves out
	patterns core.PatternBudget // limits the patterns in the volume constraints of one app or pod
}

// object is a JSON object being decoded. If a value has the wrong type, the getters record a violation and return the
// default.
type object struct {
	dec    *decoder
	path   *path
	values map[string]any
	// shortErrors selects the short message "error.path.missing" for a missing field. Marathon uses it for some types
	// instead of the usual message, which quotes the whole object.
	shortErrors bool
}

// rootObject starts decoding a body that must be a JSON object.
func (r *decoder) rootObject(v any) (object, bool) { return r.object(v, &path{}) }

func (r *decoder) object(v any, p *path) (object, bool) {
	m, ok := v.(map[string]any)
	if !ok {
		r.schema.Add(p.String(), errObject)
	}
	return object{dec: r, path: p, values: m}, ok
}

// get returns the value of a field and reports whether the field is present and not null.
func (o object) get(name string) (any, bool) {
	v, ok := o.values[name]
	return v, ok && v != nil
}

func (o object) addError(name, key string) { o.dec.schema.Add(o.path.field(name).String(), key) }

// reportMissing reports an absent required field.
func (o object) reportMissing(name string) {
	if o.shortErrors {
		o.addError(name, errMissing)
		return
	}
	o.addError(name, "'"+name+"' is undefined on object: "+o.dec.source.quote(o.path))
}

// require reports whether a required field has a value. If the field is absent, require records it as missing. If the
// field is null, require records a violation with the error key wrongType.
func (o object) require(name, wrongType string) bool {
	switch v, present := o.values[name]; {
	case !present:
		o.reportMissing(name)
	case v == nil:
		o.addError(name, wrongType)
	default:
		return true
	}
	return false
}

// tryRead reads the object as one alternative of a union type. It returns the schema violations of that alternative
// without recording them. Rule violations are recorded only if the alternative has no schema violations.
func (o object) tryRead(read func(object)) violations {
	outer := o.dec
	o.dec = &decoder{source: outer.source, patterns: outer.patterns}
	read(o)
	outer.patterns = o.dec.patterns
	if len(o.dec.schema) == 0 {
		outer.ruleViolations.Merge(o.dec.ruleViolations)
	}
	return o.dec.schema
}

// readTyped reads a field whose decoded JSON value has the type T. It returns def if the field is absent or has another
// type. For a wrong type, it also records a violation with the given error key.
func readTyped[T any](o object, name string, def T, key string) T {
	v, ok := o.get(name)
	if !ok {
		return def
	}

	t, ok := v.(T)
	if !ok {
		o.addError(name, key)
		return def
	}
	return t
}

func (o object) str(name, def string) string { return readTyped(o, name, def, errString) }

func (o object) optString(name string) *string {
	if v, ok := o.get(name); ok {
		if s, ok := v.(string); ok {
			return &s
		}
		o.addError(name, errString)
	}
	return nil
}

func (o object) requiredString(name string) string {
	if !o.require(name, errString) {
		return ""
	}
	return o.str(name, "")
}

func (o object) boolean(name string, def bool) bool { return readTyped(o, name, def, errBoolean) }

func (o object) optBoolean(name string) *bool {
	if !o.has(name) {
		return nil
	}
	return new(o.boolean(name, false))
}

func (o object) number(name string, def core.Num) core.Num {
	v, ok := o.get(name)
	if !ok {
		return def
	}

	if n, ok := v.(json.Number); ok {
		if f, err := n.Float64(); err == nil {
			return core.Num(f)
		}
	}
	o.addError(name, errNumber)
	return def
}

// toInt64 converts a JSON number to an integer. It accepts 1.0 and 1e2, but not 1.5.
func toInt64(v any) (int64, bool) {
	n, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	if i, err := strconv.ParseInt(string(n), 10, 64); err == nil {
		return i, true
	}

	f, err := n.Float64()
	if err != nil || f != math.Trunc(f) || math.Abs(f) > 1<<53 {
		return 0, false
	}
	return int64(f), true
}

func (o object) long(name string, def int64) int64 {
	v, ok := o.get(name)
	if !ok {
		return def
	}

	i, ok := toInt64(v)
	if !ok {
		o.addError(name, integerErrorKey(v, errLong))
		return def
	}
	return i
}

// integerErrorKey returns the error key for a value v that is not a valid integer. It returns the given key if v is a
// number, and errNumber otherwise.
func integerErrorKey(v any, key string) string {
	if _, ok := v.(json.Number); ok {
		return key
	}
	return errNumber
}

// integer reads an integer that must fit into 32 bits, as in Marathon.
func (o object) integer(name string, def int) int {
	v, ok := o.get(name)
	if !ok {
		return def
	}

	i, ok := toInt32(v)
	if !ok {
		o.addError(name, integerErrorKey(v, errInt))
		return def
	}
	return i
}

func toInt32(v any) (int, bool) {
	i, ok := toInt64(v)
	return int(i), ok && i <= math.MaxInt32 && i >= math.MinInt32
}

func (o object) optInteger(name string) *int {
	if !o.has(name) {
		return nil
	}
	return new(o.integer(name, 0))
}

// enum reads a string that must equal one of the allowed values, ignoring case. It returns the value as it is spelled
// in allowed.
func (o object) enum(name, def string, allowed []string) string {
	v, ok := o.get(name)
	if !ok {
		return def
	}

	s, ok := v.(string)
	i := slices.IndexFunc(allowed, func(w string) bool { return strings.EqualFold(w, s) })
	if i < 0 || !ok {
		o.addError(name, errEnum)
		return def
	}
	return allowed[i]
}

// child reads an object field. It returns false if the field is absent or has another type.
func (o object) child(name string) (object, bool) {
	v, ok := o.get(name)
	if !ok {
		return object{}, false
	}
	return o.dec.object(v, o.path.field(name))
}

// list reads an array field. It returns nil if the field is absent or has another type.
func (o object) list(name string) []any { return readTyped[[]any](o, name, nil, errArray) }

// readObjects reads an array of objects. It returns nil only if the field is absent.
func readObjects[T any](o object, name string, read func(object) T) []T {
	if !o.has(name) {
		return nil
	}

	l := o.list(name)
	out := make([]T, 0, len(l))
	p := o.path.field(name)
	for i, v := range l {
		if e, ok := o.dec.object(v, p.at(i)); ok {
			out = append(out, read(e))
		}
	}
	return out
}

// stringList reads an array of strings. It returns nil only if the field is absent.
func (o object) stringList(name string) []string {
	if !o.has(name) {
		return nil
	}
	return o.dec.strings(o.list(name), o.path.field(name))
}

func (r *decoder) strings(l []any, p *path) []string {
	out := make([]string, 0, len(l))
	for i, v := range l {
		s, ok := v.(string)
		if !ok {
			r.schema.Add(p.at(i).String(), errString)
		}
		out = append(out, s)
	}
	return out
}

func (o object) integers(name string) []int {
	if !o.has(name) {
		return nil
	}

	l := o.list(name)
	out := make([]int, 0, len(l))
	for i, v := range l {
		n, ok := toInt32(v)
		if !ok {
			o.dec.schema.Add(o.path.field(name).at(i).String(), integerErrorKey(v, errInt))
		}
		out = append(out, n)
	}
	return out
}

// stringMap reads a map of strings. It returns nil only if the field is absent.
func (o object) stringMap(name string) map[string]string {
	c, ok := o.child(name)
	if !ok {
		if _, present := o.get(name); present {
			return map[string]string{}
		}
		return nil
	}

	out := make(map[string]string, len(c.values))
	for _, k := range c.keys() {
		s, ok := c.values[k].(string)
		if !ok {
			c.addError(k, errString)
			continue
		}
		out[k] = s
	}
	return out
}

// keys returns the object's field names in sorted order, so that responses are deterministic.
func (o object) keys() []string { return slices.Sorted(maps.Keys(o.values)) }

// timestamp reads an ISO 8601 date and time with a zone offset. It returns nil if the field is absent or invalid.
func (o object) timestamp(name string) *core.Timestamp {
	v, ok := o.get(name)
	if !ok {
		return nil
	}
	value, ok := v.(string)
	if !ok {
		o.addError(name, errDate)
		return nil
	}

	value = strings.ToUpper(value)
	parsed, err := core.ParseTimestamp(value)
	if err != nil || !zoneSuffix.MatchString(value) {
		o.addError(name, errDateFormat)
		return nil
	}
	return &parsed
}

var zoneSuffix = lazyregexp.New(`T.*(Z|[+-]\d\d:\d\d)$`)
