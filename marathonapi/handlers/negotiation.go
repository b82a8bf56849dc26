package handlers

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"
)

// mediaRange is a Content-Type, or one element of an Accept header.
type mediaRange struct {
	name    string // in lower case, without parameters; may contain wildcards
	quality float64
	charset string
}

func parseMediaRange(header string) mediaRange {
	name, params, _ := strings.Cut(header, ";")
	m := mediaRange{name: strings.ToLower(strings.TrimSpace(name)), quality: 1}
	for p := range strings.SplitSeq(params, ";") {
		key, value, _ := strings.Cut(strings.TrimSpace(p), "=")
		switch strings.ToLower(key) {
		case "q":
			if q, err := strconv.ParseFloat(value, 64); err == nil {
				m.quality = q
			}
		case "charset":
			m.charset = value
		}
	}
	return m
}

// specificity rates how closely the range matches a media type. It returns 3 for an exact match, 2 for a range such as
// "text/*", 1 for "*/*", and 0 for no match.
func (m mediaRange) specificity(mediaType string) int {
	kind, isWildcard := strings.CutSuffix(m.name, "*")
	switch {
	case m.name == mediaType:
		return 3
	case m.name == "*/*" || m.name == "*":
		return 1
	case isWildcard && strings.HasSuffix(kind, "/") && strings.HasPrefix(mediaType, kind):
		return 2
	}
	return 0
}

// acceptedRanges parses Accept headers. If the header is missing or empty, the result accepts every type.
func acceptedRanges(accept []string) (ranges []mediaRange) {
	joined := strings.Join(accept, ",")
	if strings.Trim(joined, ",") == "" {
		return []mediaRange{{name: "*/*", quality: 1}}
	}

	for part := range strings.SplitSeq(joined, ",") {
		ranges = append(ranges, parseMediaRange(part))
	}
	return ranges
}

// negotiate returns the offered media type that the client prefers, and the range in the Accept header that matched it.
// The returned type is empty if the client accepts none of the offered types. If the client prefers several types
// equally, the type that is offered first wins. As in Marathon, q=0 does not exclude a type.
func negotiate(accept []string, offered []string) (best string, matched mediaRange) {
	ranges := acceptedRanges(accept)
	for _, o := range offered {
		m := slices.MaxFunc(ranges, func(a, b mediaRange) int { return a.specificity(o) - b.specificity(o) })
		if m.specificity(o) > 0 && (best == "" || m.quality > matched.quality) {
			best, matched = o, m
		}
	}
	return best, matched
}

// pingType returns the content type for the response to /ping, or "" if the client accepts none of the supported types.
// The negotiation differs from that of other routes in two ways. Ties are broken by the order in the Accept header, and
// a request for any unsupported text/ type gets plain text.
func pingType(accept []string) string {
	ranges := acceptedRanges(accept)
	slices.SortStableFunc(ranges, func(a, b mediaRange) int {
		return cmp.Or(cmp.Compare(b.quality, a.quality), strings.Count(a.name, "*")-strings.Count(b.name, "*"))
	})

	for _, m := range ranges {
		for _, offered := range []string{typeText, typeHTML, typeJSON} {
			if m.specificity(offered) > 0 {
				return offered
			}
		}
		if strings.HasPrefix(m.name, "text/") {
			return typeText
		}
	}
	return ""
}

// negotiateResponse sets r.produces to the offered media type that the client prefers, or returns a 406 error. If the
// client requests JSON with charset=utf-8, the response's Content-Type includes the same charset parameter.
func (r *request) negotiateResponse(offered []string) error {
	var matched mediaRange
	r.produces, matched = negotiate(r.Request().Header.Values("Accept"), offered)
	if r.produces == "" {
		return echo.NewHTTPError(http.StatusNotAcceptable)
	}

	if res := r.Response(); strings.EqualFold(matched.charset, "utf-8") {
		res.Before(func() {
			if res.Status < http.StatusBadRequest && res.Header().Get(echo.HeaderContentType) == typeJSON {
				res.Header().Set(echo.HeaderContentType, typeJSON+";charset="+matched.charset)
			}
		})
	}
	return nil
}

// jsonResources lists the path prefixes under which Marathon rejects any Content-Type other than JSON, even on a
// request without a body.
var jsonResources = []string{"/v2/apps", "/v2/pods", "/v2/deployments", "/v2/info", "/v2/plugins", "/v2/queue"}

func isJSONResource(pattern string) bool {
	return slices.ContainsFunc(jsonResources, func(prefix string) bool { return strings.HasPrefix(pattern, prefix) })
}

// checkContentType rejects a request whose Content-Type is malformed or is not one that the route consumes. A request
// without a Content-Type is accepted.
func (r *request) checkContentType(route *Route) error {
	req := r.Request()
	values := req.Header.Values(echo.HeaderContentType)
	if len(values) == 0 {
		return nil
	}

	given := parseMediaRange(values[0])
	want := route.Consumes
	isMarathon := !route.IsExtension && strings.HasPrefix(route.Pattern, "/v2/")
	switch {
	case !isMarathon && req.ContentLength == 0:
		return nil
	case route.HasRawBody && given.name == typeBytes:
		return nil
	case isMarathon && !strings.Contains(given.name, "/"):
		return r.rejectMalformedType()
	case isMarathon && isJSONResource(route.Pattern):
		want = typeJSON
	}

	if want != "" && given.name != "" && given.specificity(want) == 0 {
		return echo.NewHTTPError(http.StatusUnsupportedMediaType)
	}
	return nil
}

// rejectMalformedType rejects a request whose Content-Type is malformed with 400. As in Marathon, the response has a
// body and caching headers only if the method is GET or POST.
func (r *request) rejectMalformedType() error {
	if method := r.Request().Method; method == http.MethodGet || method == http.MethodPost {
		return badRequest("The Content-Type header is not a media type. Send application/json.")
	}

	r.Response().Header().Del("Cache-Control")
	r.Response().Header().Del("Expires")
	if err := r.NoContent(http.StatusBadRequest); err != nil {
		return err
	}
	return errResponseSent
}
