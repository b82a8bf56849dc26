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
)

const (
	// MaxBody bounds the bytes of a body; lists for forEach are the longest.
	MaxBody = 4 << 20
	// maxNumber keeps seconds within what a duration holds, and resources within what is matched.
	maxNumber = math.MaxInt32
)

// ErrMediaType refuses a body that does not say that it is JSON.
var ErrMediaType = errors.New("the body is no JSON")

// Patterned is a string type of which not every text is a value.
type Patterned interface{ Pattern() *regexp.Regexp }

// Open is embedded in structs whose unknown properties are ignored.
type Open struct{}

// SendsJSON reports whether the content type of a request is that of JSON.
func SendsJSON(r *http.Request) bool {
	t, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return t == "application/json" || t == "text/json"
}

// Decode reads a body of content type JSON into a struct, with Metronome's messages (metronome.md 8.1). null is as
// good as absent; absent lists and maps are made empty unless they are omitzero. Tags beside json:
//
//	need:""        must be there
//	default:"…"    its value when absent
//	enum:"a|b"     allowed texts
//	min:"n"        least number, or length of a text
//	max:"n"        greatest number, or length of a text, list or map
func (c *Call) Decode(into any) error {
	if !SendsJSON(c.Request) {
		return ErrMediaType
	}
	return c.decode(into, &decoder{})
}

// DecodeLoosely is Decode as Chronos reads: any content type, unknown properties are ignored, and texts, numbers and
// booleans stand for each other.
func (c *Call) DecodeLoosely(into any) error { return c.decode(into, &decoder{loose: true}) }

func (c *Call) decode(into any, d *decoder) error {
	c.Request.Body = http.MaxBytesReader(c.Response, c.Request.Body, MaxBody)
	body, err := c.Body()
	if err != nil {
		return err
	}
	var x any
	in := json.NewDecoder(bytes.NewReader(body))
	in.UseNumber()
	if err := in.Decode(&x); err != nil {
		return core.Errorf(core.BadRequest, "Invalid Json: %v", err)
	}
	if _, err := in.Token(); err != io.EOF {
		return core.Errorf(core.BadRequest, "Invalid Json: something follows the value")
	}
	d.value(x, reflect.ValueOf(into).Elem(), "", "")
	return d.Err(core.NotValidMessage)
}

type decoder struct {
	core.Violations
	loose bool
}

func (d *decoder) addf(at, format string, args ...any) { d.Add(at, fmt.Sprintf(format, args...)) }

var typeNames = map[reflect.Kind]string{reflect.Struct: "object", reflect.Map: "object", reflect.Slice: "array",
	reflect.String: "string", reflect.Bool: "boolean", reflect.Float64: "number", reflect.Int: "integer",
	reflect.Invalid: "null"}

func (d *decoder) value(x any, to reflect.Value, tag reflect.StructTag, at string) {
	if len(d.Violations) == core.MaxViolations {
		return
	}
	if to.Kind() == reflect.Pointer {
		to.Set(reflect.New(to.Type().Elem()))
		to = to.Elem()
	}
	if own, ok := to.Addr().Interface().(json.Unmarshaler); ok {
		text, err := core.EncodeJSON(x)
		if err = errors.Join(err, own.UnmarshalJSON(text)); err != nil {
			d.Add(at, err.Error())
		}
		return
	}
	if d.loose {
		x = converted(x, to.Kind())
	}
	want, was := typeNames[to.Kind()], typeNames[reflect.ValueOf(x).Kind()]
	if n, ok := x.(json.Number); ok {
		if f, _ := n.Float64(); want == "number" || want == "integer" && f == math.Trunc(f) {
			d.number(f, to, tag, at)
			return
		}
		was = "number"
	}
	if want != was {
		d.addf(at, "Wrong type. Expected %s, was %s.", want, was)
	} else if most, err := strconv.Atoi(tag.Get("max")); err == nil && reflect.ValueOf(x).Len() > most {
		d.addf(at, "has size %d, expected %d or less", reflect.ValueOf(x).Len(), most)
	} else {
		d.set(x, to, tag, at)
	}
}

// set stores a value that has the right type and is no number.
func (d *decoder) set(x any, to reflect.Value, tag reflect.StructTag, at string) {
	switch x := x.(type) {
	case bool:
		to.SetBool(x)
	case string:
		d.text(x, to, tag, at)
	case []any:
		to.Set(reflect.MakeSlice(to.Type(), len(x), len(x)))
		for n, item := range x {
			d.value(item, to.Index(n), "", at+"/"+strconv.Itoa(n))
		}
	case map[string]any:
		if to.Kind() == reflect.Struct {
			if open := d.fields(x, to, at); !open && !d.loose && len(x) > 0 {
				d.addf(at, "Additional properties are not allowed, but found properties '%s'.",
					strings.Join(slices.Sorted(maps.Keys(x)), "', '"))
			}
			return
		}
		to.Set(reflect.MakeMap(to.Type()))
		for _, name := range slices.Sorted(maps.Keys(x)) {
			item := reflect.New(to.Type().Elem()).Elem()
			d.value(x[name], item, "", at+"/"+name)
			to.SetMapIndex(reflect.ValueOf(name), item)
		}
	}
}

// fields takes the properties that a struct knows out of an object.
func (d *decoder) fields(x map[string]any, to reflect.Value, at string) (open bool) {
	for f, field := range to.Fields() {
		name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
		_, needed := f.Tag.Lookup("need")
		switch fallback := f.Tag.Get("default"); {
		case f.Anonymous:
			open = d.fields(x, field, at) || open || f.Type == reflect.TypeFor[Open]()
		case x[name] != nil:
			d.value(x[name], field, f.Tag, at+"/"+name)
		case needed:
			d.addf(at, "Property %s missing.", name)
		case fallback != "":
			d.value(converted(fallback, field.Kind()), field, f.Tag, at+"/"+name)
		case option == "omitzero":
		case field.Kind() == reflect.Slice:
			field.Set(reflect.MakeSlice(f.Type, 0, 0))
		case field.Kind() == reflect.Map:
			field.Set(reflect.MakeMap(f.Type))
		}
		delete(x, name)
	}
	return open
}

// converted is a text, number or boolean as another of the three, where it can be.
func converted(x any, to reflect.Kind) any {
	if k := reflect.ValueOf(x).Kind(); k != reflect.String && k != reflect.Bool {
		return x
	}
	switch text := fmt.Sprint(x); to {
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

func (d *decoder) number(f float64, to reflect.Value, tag reflect.StructTag, at string) {
	bound := func(name string, absent float64) float64 {
		if b, err := strconv.ParseFloat(tag.Get(name), 64); err == nil {
			return b
		}
		return absent
	}
	switch least, most := bound("min", -maxNumber), bound("max", maxNumber); {
	case f < least:
		d.addf(at, "%.15g is smaller than required minimum value of %.15g.", f, least)
	case f > most:
		d.addf(at, "%.15g exceeds maximum value of %.15g.", f, most)
	case to.CanInt():
		to.SetInt(int64(f))
	default:
		to.SetFloat(f)
	}
}

func (d *decoder) text(s string, to reflect.Value, tag reflect.StructTag, at string) {
	to.SetString(s)
	if least, _ := strconv.Atoi(tag.Get("min")); len(s) < least {
		d.addf(at, "'%s' does not match minimum length of %d.", s, least)
	}
	if p, ok := to.Interface().(Patterned); ok && !p.Pattern().MatchString(s) {
		d.addf(at, "'%s' does not match pattern '%s'.", s, p.Pattern())
	}
	if enum := tag.Get("enum"); enum != "" && !slices.Contains(strings.Split(enum, "|"), s) {
		d.Add(at, "Instance is invalid enum value.", "Write one of "+strings.ReplaceAll(enum, "|", ", ")+".")
	}
}
