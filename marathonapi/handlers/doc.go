/*
Package handlers serves Marathon's HTTP API on top of the scheduler loop. The server authenticates a request with
auth.Guard before it reaches this package. http-api.md lists what Marathon's clients rely on.

	request ─► middleware: metrics, concurrency limit, CORS and other headers, turns, body and memory limits, gzip
	        ─► route table (routes.go): pattern, method, content types
	        ─► read:  stream the response from one snapshot, with an ETag
	           write: build a core.Change from the snapshot ─► Submit(UpdateTree) ─► respond from the newer snapshot
	batch   ─► Publish ─► events.Hub ─► every stream of /v2/events

# Adding an endpoint

 1. Add a row to routes.go with the pattern, the query parameters, the required permission, and the schemas of the
    request and the response. Routing, OPTIONS, authorization, dry runs, the OpenAPI document and the API reference
    are all derived from that row. Describe a new parameter in ../openapi/parameters.go.
 2. Write the handler. A read encodes its response from r.snap (see package render), and a write builds a core.Change.
 3. List who may call the endpoint in routeRights (authorize_test.go).
 4. Run "make docs" to regenerate the API reference. The tests validate every response against its schema.

# Design rules

  - All routes are defined in one table that routing, OPTIONS, tests and documents share. URL paths are never
    cleaned, because an ID in a path may span several segments and may contain "//", "%2F" and "*".
  - A read is served from one snapshot. It takes no lock on the state. Encoded apps and parts of lists are cached
    until the revision of their spec changes, so a read mostly copies bytes that have already been encoded.
  - A write is computed from a snapshot by a pure function, which the scheduler may call again on a newer tree. The
    scheduler loop publishes the new snapshot before it responds, so a client always reads its own writes.
  - A handler parses the request, calls another package and sends the result. parts.go connects those packages to the
    state of the server.
  - Only a few requests compute at a time (request_turns.go). Code that waits for an engine or etcd calls limits.Pause,
    and a loop whose length the client controls calls limits.Yield.
  - One function (in errors.go) converts errors to HTTP responses.
  - Every resource that a client can consume has a limit: the size of bodies, the number of streams, the backlog of a
    stream, the size of the caches, and the number of concurrent requests.
*/
package handlers
