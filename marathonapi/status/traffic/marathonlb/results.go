package marathonlb

import (
	"maps"
	"slices"

	"stadion/core"
)

// advance returns the increase of each counter since an earlier row of the same process. It raises the counters that have
// decreased to their earlier values, so that they do not count the same requests again.
func (r *row) advance(earlier row) row {
	step := func(counter *uint64, from uint64) uint64 {
		*counter = max(*counter, from)
		return *counter - from
	}

	return row{
		attempts:       step(&r.attempts, earlier.attempts),
		informational:  step(&r.informational, earlier.informational),
		served:         step(&r.served, earlier.served),
		rejected:       step(&r.rejected, earlier.rejected),
		serverErrors:   step(&r.serverErrors, earlier.serverErrors),
		connectErrors:  step(&r.connectErrors, earlier.connectErrors),
		responseErrors: step(&r.responseErrors, earlier.responseErrors),
		serverAborts:   step(&r.serverAborts, earlier.serverAborts),
		ownErrors:      step(&r.ownErrors, earlier.ownErrors),
	}
}

// responses returns the number of response headers that a server has sent.
func (r row) responses() uint64 { return r.informational + r.served + r.rejected + r.serverErrors }

// withoutRequests returns the backend as it was at the start of its process.
func (b *backend) withoutRequests() *backend {
	empty := &backend{servers: make(map[string]row, len(b.servers))}
	for name := range b.servers {
		empty.servers[name] = row{}
	}
	return empty
}

// requestsSince returns the requests of each server since an earlier response of the same process, and the number of requests that
// have failed because no server was available. It omits the servers that the earlier response lacks.
func (b *backend) requestsSince(earlier *backend) (byServer map[string]core.Requests, unserved uint64) {
	total := b.total.advance(earlier.total)
	unserved = total.connectErrors

	deltas := map[string]row{}
	newErrors, pendingErrors := map[string]uint64{}, map[string]uint64{}
	for name, server := range b.servers {
		before, isKnown := earlier.servers[name]
		if !isKnown {
			unserved = subtract(unserved, server.connectErrors)
			continue
		}

		deltas[name] = server.advance(before)
		b.servers[name] = server
		unserved = subtract(unserved, deltas[name].connectErrors)
		newErrors[name], pendingErrors[name] = deltas[name].responseErrors, before.pendingErrors
	}

	// Only the backend counts HAProxy's 502s and 504s exactly, so they are divided among the servers by their response errors. A server
	// counts its error at once, but the backend only when the request ends. Any surplus therefore belongs to earlier errors.
	ofNew, surplus := divide(total.ownErrors, newErrors)
	ofPending, _ := divide(surplus, pendingErrors)

	byServer = map[string]core.Requests{}
	for name, delta := range deltas {
		delta.ownErrors = ofNew[name] + ofPending[name]

		// HAProxy cannot generate a 502 or 504 after the server has sent its response headers. Without this limit, the response errors
		// of reset WebSockets and truncated bodies would stay pending forever.
		server := b.servers[name]
		withoutResponse := subtract(server.attempts, server.responses()+server.connectErrors)
		server.pendingErrors = min(subtract(pendingErrors[name]+newErrors[name], delta.ownErrors), withoutResponse)
		b.servers[name] = server

		requests := tcpRequests(delta)
		if b.isHTTP {
			requests = httpRequests(delta, server.informational > 0)
		}
		if requests.Count() > 0 {
			byServer[name] = requests
		}
	}
	return byServer, unserved
}

// divide divides a count among servers in proportion to their weights. It assigns at most the sum of the weights, and returns the rest.
func divide(count uint64, weights map[string]uint64) (shares map[string]uint64, rest uint64) {
	var totalWeight uint64
	for _, weight := range weights {
		totalWeight += weight
	}

	rest = subtract(count, totalWeight)
	count -= rest
	if count == 0 {
		return nil, rest
	}

	shares = map[string]uint64{}
	for _, name := range slices.Sorted(maps.Keys(weights)) {
		weight := weights[name]
		if weight == 0 {
			continue
		}

		shares[name] = min(uint64(float64(weight)/float64(totalWeight)*float64(count)+0.5), count)
		count -= shares[name]
		totalWeight -= weight
	}
	return shares, rest
}

// tcpRequests counts each connection as a request. As in the gateway, it fails only if the server does not accept it.
func tcpRequests(delta row) core.Requests {
	responses := core.Responses{Succeeded: subtract(delta.attempts, delta.connectErrors), Failed: delta.connectErrors}
	return core.Requests{Sent: delta.attempts, Responses: responses}
}

// httpRequests returns the results of a server's requests. A request whose client has left without a response has none.
func httpRequests(delta row, mayHaveTunnels bool) core.Requests {
	// A response that was cut off has already been counted by its status. A WebSocket that ends with a reset looks the same.
	var cutOff uint64
	if !mayHaveTunnels {
		aborted := min(delta.serverAborts, subtract(delta.responseErrors, delta.ownErrors))
		cutOff = min(subtract(aborted, delta.serverErrors), delta.served)
	}

	r := core.Requests{Sent: delta.attempts, Rejected: delta.rejected}
	r.Succeeded = delta.served - cutOff + delta.rejected
	r.Failed = delta.serverErrors + delta.connectErrors + delta.ownErrors + cutOff

	// "101 Switching Protocols" is the result of its request, whereas "100 Continue" precedes another response.
	r.Succeeded += min(delta.informational, subtract(r.Sent, r.Total()))
	return r
}
