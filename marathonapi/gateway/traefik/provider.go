// Package traefik serves the gateway's routing table to the HTTP provider of Traefik 3.
//
// Traefik rejects the whole document if it cannot parse one value, and it drops a router whose rule, middleware or
// service is invalid. Requests then fall through to the next matching router, which may not require a password. This
// package therefore validates or quotes every value that it emits. If Traefik cannot express an access restriction, the
// affected requests are denied.
package traefik

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"stadion/core/lazyregexp"
	"stadion/marathonapi/routing"
)

// DefaultEntryPoints is the default value of --traefik_entrypoints.
const DefaultEntryPoints = "http=web,https=websecure"

var entryPointPattern = lazyregexp.New(`^[A-Za-z0-9_-]+$`)

// Config holds the settings that affect the document.
type Config struct {
	EntryPoints EntryPoints
	// ResponseTimeout is how long Traefik waits for response headers, unless an app sets a timeout. Zero means no
	// limit.
	ResponseTimeout time.Duration
}

// EntryPoints names the entry points that exist in Traefik's static configuration.
type EntryPoints struct {
	http, https string // empty if the entry point does not exist
	ports       map[portKey]string
}

type portKey struct {
	number uint16
	isUDP  bool
}

// ParseEntryPoints parses a list such as "http=web,https=websecure,10001=pg,10002/udp=dns".
func ParseEntryPoints(value string) (EntryPoints, error) {
	e := EntryPoints{ports: map[portKey]string{}}
	isUsed := map[string]bool{}
	for item := range strings.SplitSeq(value, ",") {
		key, name, _ := strings.Cut(strings.TrimSpace(item), "=")
		digits, isUDP := strings.CutSuffix(strings.TrimSuffix(key, "/tcp"), "/udp")
		number, err := strconv.ParseUint(digits, 10, 16)
		port := portKey{uint16(number), isUDP}

		isSharedPort := key == "http" || key == "https"
		isServicePort := err == nil && number != 0
		isValidKey := isSharedPort || isServicePort
		repeatsHTTP := key == "http" && e.http != ""
		repeatsHTTPS := key == "https" && e.https != ""
		repeatsPort := repeatsHTTP || repeatsHTTPS || e.ports[port] != ""

		switch {
		case !entryPointPattern.MatchString(name) || !isValidKey:
			return EntryPoints{}, fmt.Errorf("%q is not a valid entry point; use http=NAME, https=NAME, PORT=NAME or "+
				"PORT/udp=NAME", item)
		case isUsed[name] || repeatsPort:
			return EntryPoints{}, fmt.Errorf("%q repeats a port or an entry point; list each only once", item)
		case key == "http":
			e.http = name
		case key == "https":
			e.https = name
		default:
			e.ports[port] = name
		}
		isUsed[name] = true
	}
	return e, nil
}

// Exports reports whether Traefik serves a service port. The built-in proxy serves all other service ports.
func (e EntryPoints) Exports(port routing.ServicePort) bool { return e.nameOf(port) != "" }

func (e EntryPoints) nameOf(port routing.ServicePort) string {
	return e.ports[portKey{port.Port, port.Protocol == routing.UDP}]
}

// Provider is the endpoint that Traefik polls. Its methods are safe for concurrent use.
type Provider struct {
	config Config

	mu     sync.Mutex
	table  *routing.Table // nil until the first update
	failed addrSet        // the targets on unreachable agents whose last probe failed; never modified
	// translate builds the document lazily and caches it, because the table changes more often than Traefik polls.
	translate func() ([]byte, []routing.Problem)
}

// NewProvider returns a Provider without a table. The caller must call Run in a goroutine.
func NewProvider(config Config) *Provider { return &Provider{config: config} }

// Update replaces the table.
func (p *Provider) Update(table *routing.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.table = table
	p.resetDocument()
}

// resetDocument invalidates the cached document. The caller holds the lock.
func (p *Provider) resetDocument() {
	table, failed := p.table, p.failed
	p.translate = sync.OnceValues(func() ([]byte, []routing.Problem) { return translate(table, p.config, failed) })
}

// currentDocument returns the document and its problems. The document is nil until the first update.
func (p *Provider) currentDocument() ([]byte, []routing.Problem) {
	p.mu.Lock()
	translate := p.translate
	p.mu.Unlock()
	if translate == nil {
		return nil, nil
	}
	return translate()
}

// Problems returns a problem for each label in the current table that Traefik does not support. Callers must not modify
// the result.
func (p *Provider) Problems() []routing.Problem {
	_, problems := p.currentDocument()
	return problems
}

// ServeHTTP serves the document at "/". Until the first call of Update it returns 503, so that Traefik keeps its
// routes.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	document, _ := p.currentDocument()
	switch {
	case r.URL.Path != "/":
		http.Error(w, "The Traefik configuration is served at /.", http.StatusNotFound)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "The Traefik configuration is read-only.", http.StatusMethodNotAllowed)
	case document == nil:
		http.Error(w, "The gateway has not read the apps yet.", http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", strconv.Itoa(len(document)))
		w.Header().Set("Cache-Control", "no-store")
		_, _ = w.Write(document) // fails only if the client is gone
	}
}
