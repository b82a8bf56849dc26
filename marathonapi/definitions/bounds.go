package definitions

import (
	"errors"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/go-playground/validator/v10"

	"stadion/core/lazyregexp"
)

// The patterns of Marathon's schema.
var (
	pathPattern = lazyregexp.New(
		`^(\/?((\.\.)|(([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])\.)*([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9]))?($|\/))+$`)
	executorPattern    = lazyregexp.New(`^(?:(//cmd)|(/?[^/]+(/[^/]+)*)|)$`)
	namePattern        = lazyregexp.New(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	networkNamePattern = lazyregexp.New(`^[a-z0-9]([-a-z0-9_]*[a-z0-9])?$`)
	envNamePattern     = lazyregexp.New(`^[a-zA-Z_][a-zA-Z0-9_]{0,253}?$`)
)

// stringFormat describes a string type in Marathon's schema, which has a pattern and length limits. If a value violates
// several of these constraints, all of the violations are reported.
type stringFormat struct {
	pattern  *lazyregexp.Regexp
	min, max int // length in characters; a max of 0 means unlimited
}

// stringFormats maps the names used in validate tags to the string types of Marathon's schema.
var stringFormats = map[string]stringFormat{
	"pathid":      {pathPattern, 1, 0},
	"executor":    {executorPattern, 0, 0},
	"name":        {namePattern, 1, 63},
	"legacyname":  {namePattern, 1, 0},
	"networkname": {networkNamePattern, 1, 63},
}

// check returns the error keys of all constraints that value violates, in Marathon's order.
func (f stringFormat) check(value string) []string {
	var out []string
	n := utf8.RuneCountInString(value)
	if f.max > 0 && n > f.max {
		out = append(out, errMaxLength)
	}
	if n < f.min {
		out = append(out, errMinLength)
	}
	if !f.pattern.MatchString(value) {
		out = append(out, errPattern)
	}
	return out
}

var tagValidator = newTagValidator()

func newTagValidator() *validator.Validate {
	v := validator.New(validator.WithRequiredStructEnabled())
	v.RegisterTagNameFunc(func(f reflect.StructField) string {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" { // types with a custom JSON encoding have no tags
			name = strings.ToLower(f.Name[:1]) + f.Name[1:]
		}
		return name
	})

	for tag, format := range stringFormats {
		err := v.RegisterValidation(tag, func(f validator.FieldLevel) bool {
			return len(format.check(f.Field().String())) == 0
		})
		if err != nil {
			panic("definitions: form " + tag + ": " + err.Error()) // only a mistake in stringFormats can cause this
		}
	}
	return v
}

// checkTagLimits checks a decoded struct against its validate tags and records the violations in o's decoder. It skips
// fields that already have a violation, because such a field holds its default instead of the value from the body.
func checkTagLimits(o object, value any) {
	err := tagValidator.Struct(value)
	if err == nil {
		return
	}
	var list validator.ValidationErrors
	if !errors.As(err, &list) {
		panic("definitions: " + err.Error()) // value is not a struct, which is a bug in this package
	}

	prefix := o.path.String()
	for _, e := range list {
		p := prefix + namespaceToPath(e.Namespace())
		if !o.dec.schema.Has(p) {
			o.dec.schema.Add(p, limitErrorKeys(e)...)
		}
	}
}

var pathReplacer = strings.NewReplacer(".", "/", "[", "(", "]", ")")

// namespaceToPath turns the validator's "App.container.volumes[0].size" into "/container/volumes(0)/size".
func namespaceToPath(namespace string) string {
	_, rest, _ := strings.Cut(namespace, ".")
	return "/" + pathReplacer.Replace(rest)
}

func limitErrorKeys(e validator.FieldError) []string {
	if f, ok := stringFormats[e.Tag()]; ok {
		return f.check(reflect.Indirect(reflect.ValueOf(e.Value())).String())
	}

	hasLength := e.Kind() == reflect.String || e.Kind() == reflect.Slice
	switch {
	case e.Tag() == "min" && hasLength:
		return []string{errMinLength}
	case e.Tag() == "min":
		return []string{errMin}
	case hasLength:
		return []string{errMaxLength}
	}
	return []string{errMax}
}
