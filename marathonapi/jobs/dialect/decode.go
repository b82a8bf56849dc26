package dialect

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"mime"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

const (
	// MaxBody is the maximum size of a request body in bytes. It is large enough for the long lists that a workflow's
	// forEach field can iterate over.
	MaxBody = 4 << 20
	// maxNumber is the default limit on numeric fields. It keeps a number of seconds from overflowing a time.Duration,
	// and keeps resources within the range that the offer matcher supports.
	maxNumber = math.MaxInt32
)

// ErrMediaType is returned when the content type of a request body is not JSON.
var ErrMediaType = errors.New("the request body is not JSON")

// Patterned is implemented by string types whose values must match a regular expression.
type Patterned interface {
	// Pattern returns the regular expression that errors quote.
	Pattern() *regexp.Regexp
	// Matches reports whether the value is valid.
	Matches() bool
}

// AllowUnknownFields can be embedded in a struct to make Decode ignore unknown properties.
type AllowUnknownFields struct{}

// HasJSONBody reports whether a request has a JSON content type.
func HasJSONBody(r *http.Request) bool {
	t, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return t == "application/json" || t == "text/json"
}

// ReadBody returns the request body, whatever its content type.
func (c *Call) ReadBody() ([]byte, error) {
	c.Request.Body = http.MaxBytesReader(c.Response, c.Request.Body, MaxBody)
	return c.Body()
}

// ReadJSON returns the request body, or ErrMediaType if the content type is not JSON.
func (c *Call) ReadJSON() ([]byte, error) {
	if !HasJSONBody(c.Request) {
		return nil, ErrMediaType
	}
	return c.ReadBody()
}

// Decode calls Unmarshal with the result of ReadJSON.
func (c *Call) Decode(into any) error {
	body, err := c.ReadJSON()
	if err != nil {
		return err
	}
	return Unmarshal(body, into)
}

// DecodeLenient calls UnmarshalLenient with the result of ReadBody.
func (c *Call) DecodeLenient(into any) error {
	body, err := c.ReadBody()
	if err != nil {
		return err
	}
	return UnmarshalLenient(body, into)
}

// Unmarshal decodes JSON into a struct and reports violations with Metronome's messages.
// A null value is treated as absent. Absent lists and maps become empty
// unless they are tagged omitzero. These struct tags apply in addition to json:
//
//	need:"value"   the property is required
//	default:"…"    the value to use if the property is absent
//	enum:"a|b"     the allowed strings
//	min:"n"        the minimum of a number, or the minimum length of a string
//	max:"n"        the maximum of a number, or the maximum length of a string, list or map
func Unmarshal(body []byte, into any) error { return unmarshal(body, into, &decoder{}) }

// UnmarshalLenient is like Unmarshal, but as lenient as Chronos. It ignores unknown properties, and converts between strings, numbers
// and booleans.
func UnmarshalLenient(body []byte, into any) error {
	return unmarshal(body, into, &decoder{lenient: true})
}

func unmarshal(body []byte, into any, d *decoder) error {
	if len(body) > MaxBody {
		return core.Errorf(core.TooLarge, "The definition is larger than %d bytes.", MaxBody)
	}

	// The JSON decoder would silently replace invalid Unicode, which could alter a command.
	if offset, err := definitions.FindInvalidUnicode(body); err != nil {
		return core.Errorf(core.BadRequest, "Invalid Json: %v at offset %d", err, offset)
	}

	var x any
	in := json.NewDecoder(bytes.NewReader(body))
	in.UseNumber()
	if err := in.Decode(&x); err != nil {
		return core.Errorf(core.BadRequest, "Invalid Json: %v", err)
	}
	if _, err := in.Token(); err != io.EOF {
		return core.Errorf(core.BadRequest, "Invalid Json: unexpected data after the JSON value")
	}

	d.decodeValue(x, reflect.ValueOf(into).Elem(), "", "")
	return d.Err(core.ValidationFailedMessage)
}

type decoder struct {
	core.Violations
	lenient bool
}

func (d *decoder) addf(at, format string, args ...any) { d.Add(at, fmt.Sprintf(format, args...)) }

var typeNames = map[reflect.Kind]string{
	reflect.Struct:  "object",
	reflect.Map:     "object",
	reflect.Slice:   "array",
	reflect.String:  "string",
	reflect.Bool:    "boolean",
	reflect.Float64: "number",
	reflect.Int:     "integer",
	reflect.Invalid: "null",
}

func (d *decoder) decodeValue(src any, dst reflect.Value, tag reflect.StructTag, path string) {
	if len(d.Violations) == core.MaxViolations {
		return
	}

	if dst.Kind() == reflect.Pointer {
		dst.Set(reflect.New(dst.Type().Elem()))
		dst = dst.Elem()
	}
	if unmarshaler, ok := dst.Addr().Interface().(json.Unmarshaler); ok {
		data, encodeErr := core.EncodeJSON(src)
		decodeErr := unmarshaler.UnmarshalJSON(data)
		if err := errors.Join(encodeErr, decodeErr); err != nil {
			d.Add(path, err.Error())
		}
		return
	}

	if d.lenient {
		src = coerce(src, dst.Kind())
	}
	want := typeNames[dst.Kind()]
	got := typeNames[reflect.ValueOf(src).Kind()]
	if n, ok := src.(json.Number); ok {
		f, _ := n.Float64()
		fitsInteger := want == "integer" && f == math.Trunc(f)
		if want == "number" || fitsInteger {
			d.setNumber(f, dst, tag, path)
			return
		}
		got = "number"
	}

	if want != got {
		d.addf(path, "Wrong type. Expected %s, was %s.", want, got)
		return
	}
	if maxLen, err := strconv.Atoi(tag.Get("max")); err == nil && reflect.ValueOf(src).Len() > maxLen {
		d.addf(path, "has size %d, expected %d or less", reflect.ValueOf(src).Len(), maxLen)
		return
	}
	d.set(src, dst, tag, path)
}

// set stores a non-numeric value whose type has already been checked.
func (d *decoder) set(src any, dst reflect.Value, tag reflect.StructTag, path string) {
	switch src := src.(type) {
	case bool:
		dst.SetBool(src)
	case string:
		d.setString(src, dst, tag, path)
	case []any:
		dst.Set(reflect.MakeSlice(dst.Type(), len(src), len(src)))
		for n, item := range src {
			d.decodeValue(item, dst.Index(n), "", path+"/"+strconv.Itoa(n))
		}
	case map[string]any:
		if dst.Kind() == reflect.Struct {
			allowsUnknown := d.decodeFields(src, dst, path)
			if !allowsUnknown && !d.lenient && len(src) > 0 {
				d.addf(path, "Additional properties are not allowed, but found properties '%s'.",
					strings.Join(slices.Sorted(maps.Keys(src)), "', '"))
			}
			return
		}

		dst.Set(reflect.MakeMap(dst.Type()))
		for _, name := range slices.Sorted(maps.Keys(src)) {
			item := reflect.New(dst.Type().Elem()).Elem()
			d.decodeValue(src[name], item, "", path+"/"+name)
			dst.SetMapIndex(reflect.ValueOf(name), item)
		}
	}
}

// decodeFields decodes the properties that the struct defines and deletes them from src. It reports whether the struct
// embeds AllowUnknownFields.
func (d *decoder) decodeFields(src map[string]any, dst reflect.Value, path string) (allowsUnknown bool) {
	for f, field := range dst.Fields() {
		name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
		_, required := f.Tag.Lookup("need")
		fallback := f.Tag.Get("default")
		mayStayNil := option == "omitzero"

		switch {
		case f.Anonymous:
			allowsUnknown = d.decodeFields(src, field, path) || allowsUnknown || f.Type == reflect.TypeFor[AllowUnknownFields]()
		case src[name] != nil:
			d.decodeValue(src[name], field, f.Tag, path+"/"+name)
		case required:
			d.addf(path, "Property %s missing.", name)
		case fallback != "":
			d.decodeValue(coerce(fallback, field.Kind()), field, f.Tag, path+"/"+name)
		case field.Kind() == reflect.Slice && !mayStayNil:
			field.Set(reflect.MakeSlice(f.Type, 0, 0))
		case field.Kind() == reflect.Map && !mayStayNil:
			field.Set(reflect.MakeMap(f.Type))
		}
		delete(src, name)
	}
	return allowsUnknown
}

// emptyValues holds the value that an empty string represents for each kind.
var emptyValues = map[reflect.Kind]any{
	reflect.Int:     json.Number("0"),
	reflect.Float64: json.Number("0"),
	reflect.Bool:    false,
	reflect.Slice:   []any{},
	reflect.Struct:  map[string]any{},
}

// coerce converts a string, number, boolean or empty object to the given kind. If that is not possible, it returns x
// unchanged.
func coerce(x any, kind reflect.Kind) any {
	object, isObject := x.(map[string]any)
	isEmptyObjectForList := isObject && len(object) == 0 && kind == reflect.Slice
	if empty, ok := emptyValues[kind]; ok && (x == "" || isEmptyObjectForList) {
		return empty
	}
	if k := reflect.ValueOf(x).Kind(); k != reflect.String && k != reflect.Bool {
		return x
	}

	text := fmt.Sprint(x)
	switch kind {
	case reflect.String:
		return text
	case reflect.Bool:
		if b, err := strconv.ParseBool(text); err == nil {
			return b
		}
	case reflect.Int, reflect.Float64:
		if f, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(f) {
			return json.Number(text)
		}
	}
	return x
}

func (d *decoder) setNumber(f float64, dst reflect.Value, tag reflect.StructTag, path string) {
	tagLimit := func(name string, fallback float64) float64 {
		if b, err := strconv.ParseFloat(tag.Get(name), 64); err == nil {
			return b
		}
		return fallback
	}

	minimum := tagLimit("min", -maxNumber)
	maximum := tagLimit("max", maxNumber)
	switch {
	case f < minimum:
		d.addf(path, "%.15g is smaller than required minimum value of %.15g.", f, minimum)
	case f > maximum:
		d.addf(path, "%.15g exceeds maximum value of %.15g.", f, maximum)
	case dst.CanInt():
		dst.SetInt(int64(f))
	default:
		dst.SetFloat(f)
	}
}

func (d *decoder) setString(s string, dst reflect.Value, tag reflect.StructTag, path string) {
	dst.SetString(s)
	if minLen, _ := strconv.Atoi(tag.Get("min")); len(s) < minLen {
		d.addf(path, "'%s' does not match minimum length of %d.", s, minLen)
	}
	if p, ok := dst.Interface().(Patterned); ok && !p.Matches() {
		d.addf(path, "'%s' does not match pattern '%s'.", s, p.Pattern())
	}
	if enum := tag.Get("enum"); enum != "" && !slices.Contains(strings.Split(enum, "|"), s) {
		d.Add(path, "Instance is invalid enum value.", "Valid values are "+strings.ReplaceAll(enum, "|", ", ")+".")
	}
}
