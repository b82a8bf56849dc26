/*
Package definitions turns request bodies of the API into values of package core: it decodes JSON, translates deprecated
forms, fills in defaults and checks every rule of http-api.md 4.7 to 4.12, 6.4 to 6.7 and 7.3 to 7.6. What it
returns is normalised, so nothing behind it ever sees an old form.

	body ── parse ──► tree ── schema ──► draft ── legacy ──► draft ── merge ──► app ── normalise ──► app ── rules ──► core.App
	         │                 │                   │                   ▲                                     │
	        400          422 Invalid JSON     422 not valid    defaults (POST) or                      422 not valid
	                                                           stored app (PUT, PATCH)

# A new field

 1. Declare it in the struct of package core that it belongs to, with its tags: json, and where they apply default, enum, need
    and validate (shape.go says what they mean). It is read, bounded, stored, compared, shown and described in /v2/openapi.json
    from then on. A field that must not restart instances is left out in App.SameConfig. A list or a map
    also goes into canonical (canonicalPod) beside it, or an empty one differs from none and restarts instances.
 2. Give it its effect: in offers where it shapes a task or a match, in deployments where it shapes an upgrade.
    What is new to a task is also translated by each engine (offers/mesos, offers/kubernetes); what decides a match
    also goes into the scheduling class (offers/class.go).
 3. Add it to testdata/every_app.json (or every_pod.json), which every test of fields goes through, and to
    the table of fields in http-api.md.

# Rules of the package

  - Which fields a definition has is said by the structs of package core (shape.go). A full parse is a merge into the default
    app, a partial update is a merge into the stored app; there is no second path.
  - The bounds of a single field are declared in its tags. Rules that involve several fields are functions in tables
    (rules.go, pods.go). The messages are Marathon's, because clients and users search for them.
  - The rules run in Marathon's stages. Each stage collects all of its violations and ends the request.
  - CheckChange applies all rules to every definition that a change stores, whichever route built the change.
  - Whatever Marathon answers with 500 for bad input is a 422 with the path of the offending field (http-api.md 18).
  - Answers and the time to find them are bounded whatever a body holds (core.MaxViolations, core.MaxPathDepth).
  - No clock, no state: the tree is an argument, version stamps are the machine's business.
*/
package definitions
