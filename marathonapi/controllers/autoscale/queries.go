package autoscale

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	v1 "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/core/textfile"
	"stadion/core/yamlfile"
	"stadion/marathonapi/metrics/prometheus"
)

const (
	appPlaceholder = "$APP_ID"
	maxErrorLength = 300 // maximum number of characters of a Prometheus error that users see
)

var (
	queryNamePattern = lazyregexp.New(`^[\w-]{1,63}$`)
	// literalPattern matches a comment or a string literal in PromQL. If a string follows the operator =~ or !~, the
	// match includes the operator.
	literalPattern = lazyregexp.New(`#.*|(?:[=!]~(?:\s|#.*)*)?(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|` + "`[^`]*`)")
)

// errIncomplete means that the value of a query is based on only a part of the data, so the real value may be higher.
var errIncomplete = errors.New("the result is incomplete")

// Queries holds the contents of the queries file. It is immutable.
type Queries struct {
	api         v1.API
	expressions map[string]string // by name
}

// ReadQueries reads and validates a queries file. If the file name is empty, the result contains no queries.
func ReadQueries(file string) (*Queries, error) {
	if file == "" {
		return &Queries{}, nil
	}
	data, err := textfile.ReadBytes(file)
	if err != nil {
		return nil, err
	}

	var contents struct {
		prometheus.Connection `yaml:",inline"`
		Queries               map[string]string `yaml:"queries"`
	}
	if err := yamlfile.Unmarshal(data, &contents); err != nil {
		return nil, fmt.Errorf("%s: %w; the valid fields are url, bearerToken, caFile, headers and queries", file, err)
	}

	api, err := contents.NewAPI()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, name := range slices.Sorted(maps.Keys(contents.Queries)) {
		if err := checkQuery(name, contents.Queries[name]); err != nil {
			return nil, fmt.Errorf("%s: the query %q %w", file, name, err)
		}
	}

	return &Queries{api: api, expressions: contents.Queries}, nil
}

func checkQuery(name, expression string) error {
	switch {
	case !queryNamePattern.MatchString(name):
		return errors.New("has an invalid name; use at most 63 letters, digits, hyphens and underscores")
	case strings.TrimSpace(expression) == "":
		return errors.New("is empty; give it a PromQL expression")
	case strings.Contains(literalPattern.ReplaceAllString(expression, ""), appPlaceholder):
		return errors.New("uses " + appPlaceholder + ` outside a string; put it in quotes, as in app="` + appPlaceholder + `"`)
	}
	return nil
}

// Names returns the sorted names of the queries.
func (q *Queries) Names() []string { return slices.Sorted(maps.Keys(q.expressions)) }

// substituteAppID replaces the placeholder with the app ID in the string literals of an expression. It escapes the ID
// as the literal's quotes require. After =~ and !~, it also escapes regular expression characters, so that the query
// for /a.b cannot match the series of /axb.
func substituteAppID(expression string, id core.PathID) string {
	return literalPattern.Compiled().ReplaceAllStringFunc(expression, func(literal string) string {
		value := string(id)
		if literal[0] == '=' || literal[0] == '!' {
			value = regexp.QuoteMeta(value)
		}
		if quote := literal[len(literal)-1:]; quote != "`" {
			value = strings.NewReplacer(`\`, `\\`, quote, `\`+quote).Replace(value)
		}
		return strings.ReplaceAll(literal, appPlaceholder, value)
	})
}

// evaluate runs a query for an app and returns its value, which is finite and not negative. The errors do not contain
// the URL of Prometheus, because they are shown to every user who can view the app. With errIncomplete, the value is valid.
func (q *Queries) evaluate(ctx context.Context, name string, id core.PathID) (float64, error) {
	expression, ok := q.expressions[name]
	if !ok {
		return 0, errors.New("the query is not defined in --autoscale_queries_file")
	}

	result, warnings, _, err := q.api.Query(ctx, substituteAppID(expression, id), time.Time{}) // Prometheus uses its own clock
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err
		}
		return 0, errors.New("the request to Prometheus failed: " + format.Truncate(err.Error(), maxErrorLength))
	}

	value, err := singleValue(result)
	if err != nil {
		return 0, err
	}
	if math.IsNaN(value) || math.IsInf(value, 0) || value < 0 {
		return 0, fmt.Errorf("the query returned %v instead of a non-negative number", value)
	}

	// A query succeeds with a warning if a store is unavailable. Prometheus 2 also lists its hints about the expression as warnings.
	for _, warning := range warnings {
		if !strings.HasPrefix(warning, "PromQL info:") {
			return value, fmt.Errorf("%w: %s", errIncomplete, format.Truncate(warning, maxErrorLength))
		}
	}
	return value, nil
}

// singleValue returns the number in a scalar or in a vector with one sample.
func singleValue(result model.Value) (float64, error) {
	switch r := result.(type) {
	case *model.Scalar:
		return float64(r.Value), nil
	case model.Vector:
		if len(r) == 0 {
			return 0, errors.New("the query returned no series")
		}
		if len(r) == 1 && r[0].Histogram == nil {
			return float64(r[0].Value), nil
		}
	}
	return 0, errors.New("the query must return a single number; aggregate its result with sum()")
}
