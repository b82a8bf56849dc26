package routing

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"stadion/core/lazyregexp"
)

const maxTemplateLines = 200

// line is a line of a template. Placeholders such as {backend} are not expanded.
type line struct {
	template string
	source   string // as the user wrote it
	words    []string
	text     string // the words, joined by single spaces
	form     *form  // the result of findForm for a default line; nil for a line of a label
}

// form is a kind of line that the gateway can apply. A line has the form if it is in one of the sections and the pattern
// matches its whole text. If apply returns an error other than a harmlessError, the port is closed.
type form struct {
	sections section
	pattern  *lazyregexp.Regexp
	apply    func(c *portConfig, l line) error
}

// harmlessError describes how the gateway deviates from a line, in a case where the deviation cannot give a client more
// access. The text continues the sentence "The line X ...".
type harmlessError string

func (e harmlessError) Error() string { return string(e) }

func ignoreLine(reason string) error { return harmlessError("is ignored: " + reason) }

var errUnsupported = errors.New("the gateway does not support this HAProxy directive in this template")

// forms is the allow list of template lines. The first matching form applies. A line that has none of these forms and
// does not match harmlessLinePattern closes the port.
var forms = []form{
	{inSharedFrontend, wholeLine(`acl \S+ .+`), (*portConfig).defineACL},
	{inSharedFrontend, wholeLine(`use_backend \{backend\} if .+`), (*portConfig).applyUseBackend},
	{inSharedFrontend, wholeLine(`http-request auth realm .+`), (*portConfig).applyAuth},
	{inSharedFrontend, wholeLine(httpsRedirectPattern + `( if .+)?`), (*portConfig).applyFrontendRedirect},

	{inUserList, exactly(userListLine), acceptLine},
	{inUserList, exactly(userLine), acceptLine},
	{inAppIDFrontend, exactly(appIDACLLine), acceptLine},
	{inAppIDFrontend, exactly(appIDRouteLine), acceptLine},

	{inServiceFrontend, wholeLine(`frontend \{backend\}`), acceptLine},
	{inServiceFrontend, wholeLine(`bind \S*:\{servicePort\}( .+)?`), (*portConfig).applyBind},
	{inServiceFrontend, wholeLine(`(use|default)_backend \{backend\}`), (*portConfig).connectServicePort},

	{inBackend, wholeLine(`backend \{backend\}`), acceptLine},
	{inBackend, wholeLine(`balance .+`), (*portConfig).applyBalance},
	{inBackend, wholeLine(`server \S+ \S+( .+)?`), (*portConfig).applyServer},
	{inBackend, wholeLine(`acl network_allowed src .+`), (*portConfig).applyAllowedNetworks},
	{inBackend, wholeLine(httpsRedirectPattern + ` (if !|unless )\{ ssl_fc \}`), (*portConfig).applyBackendRedirect},
	{inBackend, exactly(forwardedForLine), acceptLine},
	{inBackend, exactly(forwardedProtoLine), acceptLine},
	{inBackend, exactly(forwardedPortLine), (*portConfig).restoreForwardedPort},
	{inBackend, exactly(cookieLine), acceptLine},
	{inBackend, exactly(stripPrefixLine), (*portConfig).applyStripPrefix},
	{inBackend, exactly(locationACLLine), acceptLine},
	{inBackend, exactly(locationLine), (*portConfig).applyLocationPrefix},
	{inBackend, wholeLine(`option httpchk GET \{healthCheckPath\}|timeout check \{healthCheckTimeoutSeconds\}s`), acceptLine},
	{inBackend, wholeLine(`option (httpchk|tcp-check|[a-z0-9-]+-(check|chk))( .+)?|(http|tcp)-check .+`), ignoreHealthCheck},

	{inBackend | inServiceFrontend, wholeLine(`mode \S+`), (*portConfig).applyMode},
	{inBackend | inServiceFrontend, wholeLine(`timeout (server|client|tunnel) \S+`), (*portConfig).applyTimeout},
	{inBackend | inServiceFrontend, wholeLine(`log global|option (redispatch|dontlognull)`), acceptLine},
	{inBackend | inServiceFrontend, wholeLine(connectionModePattern), (*portConfig).collectReuseLine},
	{inBackend, wholeLine(`http-reuse (never|safe|aggressive|always)`), (*portConfig).collectReuseLine},
	{^inUserList, headerLinePattern, (*portConfig).applyHeaderLine},
}

const httpsRedirectPattern = `(http-request )?redirect scheme https( code 30[12378])?`

var (
	// harmlessLinePattern matches the unsupported lines that cannot restrict access. They tune performance, logging or
	// stickiness, or they only have an effect through another line, which then closes the port.
	harmlessLinePattern = wholeLine(strings.Join([]string{
		`(timeout|compression|cookie|retries|retry-on|maxconn|fullconn|backlog|http-reuse|hash-type|description) .+`,
		`(log|log-format|log-tag|capture|unique-id-format|errorfile|acl|stick-table|stick) .+|no log`,
		`(no )?option (http-keep-alive|http-server-close|httpclose|forceclose|http-pretend-keepalive|http-tunnel|` +
			`http-no-delay|http-buffer-request|prefer-last-server|redispatch|abortonclose|tcpka|clitcpka|srvtcpka|` +
			`httplog|tcplog|logasap|dontlognull|dontlog-normal|log-health-checks|log-separate-errors|splice-auto)( .+)?`,
		`option forwardfor( except \S+)?( if-none)?`,
		`http-(request|response) (capture|set-log-level) .+|http-response replace-(header|value) .+`,
	}, "|"))

	headerLinePattern = wholeLine(`http-(request|response) (set|add|del)-header .+|(req|rsp)add .+`)

	// routingLinePattern matches the lines that select hosts and paths or redirect to HTTPS.
	routingLinePattern = wholeLine(`use_backend \{backend\} if( (host|path)_\S+| \{ ssl_fc_sni(_end)? [^ ]+ \})+|` +
		httpsRedirectPattern + ` .+|acl \S+ (hdr|hdr_end)\(host\) .+|acl \S+ path_beg .+`)

	// secretPattern matches the part of a line that may be a credential. Problems are shown without authentication.
	secretPattern = lazyregexp.New(`(?i)(password|authorization|token|secret|key|stats auth)(\S*\s+).+`)

	// optionPlaceholders separates the placeholders that marathon-lb expands to a space and a list of options.
	optionPlaceholders = regexp.MustCompile(`\{((cookie|healthCheck|healthCheckPort|other|bind)Options|sslCert)\}`)
)

func wholeLine(pattern string) *lazyregexp.Regexp { return lazyregexp.New(`^(?:` + pattern + `)$`) }

// exactly returns a pattern that matches only the given line.
func exactly(source string) *lazyregexp.Regexp {
	return wholeLine(regexp.QuoteMeta(strings.Join(splitWords(source), " ")))
}

// acceptLine applies a line that describes something that the gateway does anyway.
func acceptLine(*portConfig, line) error { return nil }

func ignoreHealthCheck(*portConfig, line) error {
	return ignoreLine("the gateway runs no health checks, and sends traffic to every instance that passes the app's healthChecks")
}

// applyTemplates interprets the configuration that marathon-lb would generate for the port.
func (c *portConfig) applyTemplates() {
	used := c.selectTemplates()
	var lines []line
	for _, name := range used {
		lines = append(lines, c.readTemplate(name)...)
	}

	// A condition sees all definitions of an ACL, even those that come after it.
	for _, l := range lines {
		if l.words[0] == "acl" {
			c.applyLine(l)
		}
	}

	for n, l := range lines {
		c.isAfterAllowList = c.isAfterAllowList || strings.HasSuffix(l.template, "_ALLOWED_ACL")
		switch {
		case l.words[0] == "acl":
			continue
		case isServerCheckTemplate(l.template) && lines[max(n-1, 0)].template != l.template:
			// The first line of a server's health check template continues the server line.
			c.reportLine(l, c.applyServerOptions(l.words))
		default:
			c.applyLine(l)
		}
	}

	c.applyReuseLines()
	c.checkOmittedLines()
	for _, name := range slices.Sorted(maps.Keys(c.labels)) {
		_, isTemplate := templates[name]
		if isTemplate && !slices.Contains(used, name) {
			c.checkUnusedTemplate(name)
		}
	}
}

func isServerCheckTemplate(name string) bool {
	return strings.HasPrefix(name, "BACKEND_SERVER_") && name != serverTemplate
}

// readTemplate returns the lines of the port's label for a template, or the default lines if there is no such label.
func (c *portConfig) readTemplate(name string) []line {
	value, isSet := c.labels[name]
	if !isSet {
		return templates[name].defaults
	}

	lines := splitLines(name, value)
	if len(lines) > maxTemplateLines {
		c.closeService(c.service, c.label(name),
			fmt.Sprintf("the gateway reads only the first %d lines of a template", maxTemplateLines), "")
		lines = lines[:maxTemplateLines]
	}

	for n, l := range lines {
		if len(l.words) > 1 && l.words[1] == c.backend.Name {
			l.words[1] = "{backend}"
			lines[n].text = strings.Join(l.words, " ")
		}
	}
	return lines
}

// findForm returns the first form that a line has, or nil.
func findForm(l line) *form {
	in := templates[l.template].section
	for n, f := range forms {
		if f.sections&in != 0 && f.pattern.MatchString(l.text) {
			return &forms[n]
		}
	}
	return nil
}

// Most ports have only default lines, so those are matched once. listTemplates cannot do that, because the forms refer to its result.
func init() {
	for _, t := range templates {
		for n, l := range t.defaults {
			t.defaults[n].form = findForm(l)
		}
	}
}

func (c *portConfig) applyLine(l line) {
	f := l.form
	if f == nil {
		f = findForm(l)
	}
	if f != nil {
		c.appliedLines = append(c.appliedLines, l.text)
		c.reportLine(l, f.apply(c, l))
		return
	}

	if harmlessLinePattern.MatchString(l.text) {
		c.reportLine(l, ignoreLine("the gateway does not support this HAProxy directive"))
	} else {
		c.reportLine(l, errUnsupported)
	}
}

// reportLine reports the result of applying a line, and closes the port unless the result is nil or harmless.
func (c *portConfig) reportLine(l line, err error) {
	if err == nil {
		return
	}

	quoted := quote(secretPattern.ReplaceAllString(l.source, "$1$2..."))
	if _, isHarmless := errors.AsType[harmlessError](err); isHarmless {
		c.report(c.label(l.template), "The line %s %v.", quoted, err)
		return
	}
	c.closef(c.label(l.template), "the line %s may restrict access and cannot be applied: %v", quoted, err)
}

const templateRemedy = "change the label, or keep marathon-lb for this app"

func (c *portConfig) hasLine(text string) bool { return slices.Contains(c.appliedLines, text) }

// checkOmittedLines handles the default lines whose absence does not simply turn a feature off.
func (c *portConfig) checkOmittedLines() {
	if !c.hasTaskServer && len(c.servers) == 0 && !c.backend.DenyAll {
		c.closef(c.label(serverTemplate), "the template defines no server")
	}
	if c.hasTaskServer && len(c.servers) > 0 {
		c.servers = nil
		c.report(c.label(serverTemplate), "The static servers are ignored, because the template also uses the app's tasks.")
	}
	if c.password != nil && !c.hasLine(userLine) {
		c.closef(c.label("USERLIST_HEAD"), "the template does not define the user of %s", c.label("AUTH"))
	}
	if c.hasAllowList() && len(c.backend.AllowedNetworks) == 0 && !c.backend.DenyAll {
		c.closeService(c.service, c.label("BACKEND_NETWORK_ALLOWED_ACL"), "the allow list has no networks", "")
	}

	if !c.servesHTTP() {
		return
	}
	if !c.hasLine(forwardedForLine) || !c.hasLine(forwardedPortLine) || !c.hasLine(forwardedProtoLine) {
		c.note(c.label("BACKEND_HTTP_OPTIONS"), "The gateway sets X-Forwarded-For, X-Forwarded-Port and X-Forwarded-Proto, "+
			"although the template omits marathon-lb's default lines for some of them.")
	}
	if c.backend.Sticky && (!c.hasLine(cookieLine) || !c.hasCookieOptions) {
		c.note(c.label("STICKY"), "The gateway sets the cookie mesosphere_server_id, although the templates do not.")
	}
}

// checkUnusedTemplate reports a template that marathon-lb does not use with the port's other labels. The author may still
// rely on a restriction in it, so a line that would not be harmless elsewhere closes the port.
func (c *portConfig) checkUnusedTemplate(name string) {
	isChanged := false
	for _, l := range c.readTemplate(name) {
		isSame := func(other line) bool { return other.text == l.text }
		if slices.ContainsFunc(templates[name].defaults, isSame) {
			continue
		}
		isChanged = true

		isHarmless := harmlessLinePattern.MatchString(l.text) && l.words[0] != "acl"
		if isHarmless || strings.Contains(name, "HEALTHCHECK") {
			continue
		}
		if !routingLinePattern.MatchString(l.text) && !headerLinePattern.MatchString(l.text) {
			c.reportLine(l, errors.New("marathon-lb does not use this template with the port's other labels"))
			return
		}
	}

	if isChanged {
		c.report(c.label(name), "This label has no effect, because marathon-lb does not use this template with the port's other labels.")
	}
}

// splitLines returns the lines of a template that are not empty. It stops after maxTemplateLines+1 lines.
func splitLines(name, value string) []line {
	var lines []line
	for source := range strings.Lines(value) {
		words := splitWords(optionPlaceholders.ReplaceAllString(source, " $0 "))
		for n, word := range words {
			// marathon-lb passes most templates through Python's str.format, which needs doubled braces.
			if word == "{{" || word == "!{{" || word == "}}" {
				words[n] = word[:len(word)-1]
			}
		}

		if len(words) > 0 {
			lines = append(lines, line{template: name, source: strings.TrimSpace(source), words: words, text: strings.Join(words, " ")})
		}
		if len(lines) > maxTemplateLines {
			break
		}
	}
	return lines
}

// splitWords splits a line as HAProxy does, with quotes, backslash escapes and comments.
func splitWords(source string) []string {
	var words []string
	var word []byte
	var quote byte
	isInWord := false
	for n := 0; n < len(source) && (quote != 0 || source[n] != '#'); n++ {
		switch ch := source[n]; {
		case quote != '\'' && startsWithEscape(source[n:]):
			n++
			word = append(word, source[n])
			isInWord = true
		case quote != 0 && ch == quote:
			quote = 0
		case quote == 0 && (ch == '"' || ch == '\''):
			quote = ch
			isInWord = true
		case quote != 0 || ch > ' ':
			word = append(word, ch)
			isInWord = true
		case isInWord:
			words = append(words, string(word))
			word = word[:0]
			isInWord = false
		}
	}

	if isInWord {
		words = append(words, string(word))
	}
	return words
}

// startsWithEscape reports whether text starts with a backslash and a character that HAProxy lets it escape.
func startsWithEscape(text string) bool {
	return len(text) > 1 && text[0] == '\\' && strings.IndexByte(` #\'"`, text[1]) >= 0
}
