/*
Package definitions converts API request bodies to the types of package core. It decodes JSON, translates deprecated
fields, fills in defaults, and checks Marathon's validation rules for apps, pods and groups. Its results are
normalized, so no other package has to handle deprecated fields.

	body ── parse ──► tree ── schema ──► draft ── legacy ──► draft ── merge ──► app ── normalize ──► app ── rules ──► core.App
	         │                 │                   │                   ▲                                     │
	        400          422 Invalid JSON     422 not valid    defaults (POST) or                      422 not valid
	                                                           stored app (PUT, PATCH)

# Adding a field

 1. Declare the field in its struct in package core. Give it a json tag and, where they apply, the tags default, enum,
    need and validate, which struct_tags.go describes. The field is then decoded, validated, stored, compared, returned by the
    API and described in /v2/openapi.json. If changing it must not restart instances, exclude it in App.SameConfig.
    If the field is a list or map, also handle it in canonicalApp (or canonicalPod) in package core. Otherwise, an empty
    value compares as different from an absent value, and replacing one with the other restarts instances.
 2. Implement its effect: in package offers if it affects a task or offer matching, and in package deployments if it
    affects upgrades. Each engine (offers/mesos, offers/kubernetes) must translate a new property of a task. A field that
    affects matching must also be part of the scheduling class (offers/class.go).
 3. Add the field to testdata/every_app.json (or every_pod.json), which all field tests use. Also describe it in
    marathonapi/checks/schema/apps.yaml.

# Design rules

  - The structs of package core define the fields of a definition (see struct_tags.go). A complete definition is merged into
    the default app, and a partial update is merged into the stored app. Both use the same code.
  - The limits of a single field are declared in its tags. Rules that involve several fields are functions in tables
    (rules.go, pods.go). The error messages are the same as Marathon's, because clients and users search for them.
  - The rules run in the same stages as in Marathon. Each stage collects all of its violations, and the first stage with
    a violation rejects the request.
  - CheckChange applies all rules to every definition that a change stores, whichever route built the change.
  - Where Marathon responds to invalid input with 500, Stadion responds with 422 and the path of the invalid field.
  - The size of a response and the processing time are limited, regardless of the request body. See core.MaxViolations
    and core.MaxPathDepth.
  - The package has no state and does not read the clock. Callers pass the tree as an argument, and the scheduler's
    state machine assigns versions.
*/
package definitions
