package definitions

import (
	"errors"
	"reflect"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/go-playground/validator/v10"
)

// The patterns of http-api.md 4.7.
var (
	pathPattern        = regexp.MustCompile(`^(\/?((\.\.)|(([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9])\.)*([a-z0-9]|[a-z0-9][a-z0-9\-]*[a-z0-9]))?($|\/))+$`)
	executorPattern    = regexp.MustCompile(`^(?:(//cmd)|(/?[^/]+(/[^/]+)*)|)$`)
	namePattern        = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`)
	networkNamePattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9_]*[a-z0-9])?$`)
	envNamePattern     = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]{0,253}?$`)
)

// form is a type of text: every constraint of it that a value breaks is told, not the first alone.
type form struct {
	pattern  *regexp.Regexp
	min, max int // length in characters; max 0: without bound
}

// forms are the validator's words for the types of http-api.md 4.7.
var forms = map[string]form{
	"pathid":      {pathPattern, 1, 0},
	"executor":    {executorPattern, 0, 0},
	"name":        {namePattern, 1, 63},
	"legacyname":  {namePattern, 1, 0},
	"networkname": {networkNamePattern, 1, 63},
}

// broken lists what is wrong with a text, in the order of Marathon.
func (f form) broken(text string) []string {
	var out []string
	n := utf8.RuneCountInString(text)
	if f.max > 0 && n > f.max {
		out = append(out, errMaxLength)
	}
	if n < f.min {
		out = append(out, errMinLength)
	}
	if !f.pattern.MatchString(text) {
		out = append(out, errPattern)
	}
	return out
}

var checker = newChecker()

func newChecker() *validator.Validate {
	v := validator.New(validator.WithRequiredStructEnabled())
	v.RegisterTagNameFunc(func(f reflect.StructField) string {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" { // types with a JSON form of their own have no tags
			name = strings.ToLower(f.Name[:1]) + f.Name[1:]
		}
		return name
	})
	for word, form := range forms {
		err := v.RegisterValidation(word, func(f validator.FieldLevel) bool {
			return len(form.broken(f.Field().String())) == 0
		})
		if err != nil {
			panic("definitions: form " + word + ": " + err.Error()) // only a misspelt table can cause this
		}
	}
	return v
}

// checkBounds adds the violated bounds of a decoded value to the decoder of o. A field that already has a violation
// of its type is left out: its value is a stand-in.
func checkBounds(o object, value any) {
	err := checker.Struct(value)
	if err == nil {
		return
	}
	var list validator.ValidationErrors
	if !errors.As(err, &list) {
		panic("definitions: " + err.Error()) // not a struct: a mistake of this package
	}
	prefix := o.path.String()
	for _, e := range list {
		p := prefix + pathOf(e.Namespace())
		if !o.r.schema.Has(p) {
			o.r.schema.Add(p, boundKeys(e)...)
		}
	}
}

var toPath = strings.NewReplacer(".", "/", "[", "(", "]", ")")

// pathOf turns the validator's "App.container.volumes[0].size" into "/container/volumes(0)/size".
func pathOf(namespace string) string {
	_, rest, _ := strings.Cut(namespace, ".")
	return "/" + toPath.Replace(rest)
}

func boundKeys(e validator.FieldError) []string {
	if f, ok := forms[e.Tag()]; ok {
		return f.broken(reflect.Indirect(reflect.ValueOf(e.Value())).String())
	}
	long := e.Kind() == reflect.String || e.Kind() == reflect.Slice
	switch {
	case e.Tag() == "min" && long:
		return []string{errMinLength}
	case e.Tag() == "min":
		return []string{errMin}
	case long:
		return []string{errMaxLength}
	}
	return []string{errMax}
}
