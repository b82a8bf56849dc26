/*
Package ui implements the web UI, whose design rules are in ui.md. The server renders the pages, and they work with plain
links and forms.

	GET  ─► a page (see the table in ui.go) reads the API ─► its template
	        ?ask=VERB adds a confirmation dialog, built from a dry run of the action (actions.go)
	POST ─► the same action, without the dry run ─► redirect to the page
	        a repeated submission gets the response of the first (submissions.go)

The UI is an in-process client of the API and acts with the permissions of its user (api.go). It leaves statuses,
validation and authorization to the API. static/stadion.js polls the current page and updates the parts that have
changed. While the pointer is over a row, the script does not move or remove elements that have a data-key attribute,
so that the user does not click the wrong row.

Templates write links as "/ui/…", "/v2/…" and "/docs/…". The render method makes them relative, so that the UI
works behind a proxy with any path prefix.

To add a page, write a function and a template, and add an entry to pages. To add an action, add an entry to actions and
link to it with ?ask=.
*/
package ui
