package handlers

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"stadion/marathonapi/mediatype"
)

// pingType returns the content type for the response to /ping, or "" if the client accepts none of the supported types.
// The negotiation differs from that of other routes in two ways. Ties are broken by the order in the Accept header, and
// a request for any unsupported text/ type gets plain text.
func pingType(accept []string) string {
	ranges := mediatype.AcceptedRanges(accept)
	slices.SortStableFunc(ranges, func(a, b mediatype.MediaRange) int {
		return cmp.Or(cmp.Compare(b.Quality, a.Quality), strings.Count(a.Name, "*")-strings.Count(b.Name, "*"))
	})

	for _, m := range ranges {
		for _, offered := range []string{typeText, typeHTML, typeJSON} {
			if m.Specificity(offered) > 0 {
				return offered
			}
		}
		if strings.HasPrefix(m.Name, "text/") {
			return typeText
		}
	}
	return ""
}

// negotiateResponse sets r.produces to the offered media type that the client prefers, or returns a 406 error. If the
// client requests JSON with charset=utf-8, the response's Content-Type includes the same charset parameter.
func (r *request) negotiateResponse(offered []string) error {
	var matched mediatype.MediaRange
	r.produces, matched = mediatype.Negotiate(r.Request().Header.Values("Accept"), offered)
	if r.produces == "" {
		return echo.NewHTTPError(http.StatusNotAcceptable)
	}

	if res := r.Response(); strings.EqualFold(matched.Charset, "utf-8") {
		res.Before(func() {
			if res.Status < http.StatusBadRequest && res.Header().Get(echo.HeaderContentType) == typeJSON {
				res.Header().Set(echo.HeaderContentType, typeJSON+";charset="+matched.Charset)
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

	given := mediatype.ParseMediaRange(values[0])
	want := route.Consumes
	isMarathon := !route.IsExtension && strings.HasPrefix(route.Pattern, "/v2/")
	switch {
	case !isMarathon && req.ContentLength == 0:
		return nil
	case route.HasRawBody && given.Name == typeBytes:
		return nil
	case isMarathon && !strings.Contains(given.Name, "/"):
		return r.rejectMalformedType()
	case isMarathon && isJSONResource(route.Pattern):
		want = typeJSON
	}

	if want != "" && given.Name != "" && given.Specificity(want) == 0 {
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
