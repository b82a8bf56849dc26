/*
Package ui is the web UI (ui.md): pages that the server renders and that work as links and forms.

	GET  ─► a page (the table in ui.go) reads the API ─► its template
	        ?ask=VERB adds a question, made of the dry run of an action (actions.go)
	POST ─► the same action, for real ─► redirect to the page

It is a client of the API in the same process, with the rights of its user (api.go): it decides no status, checks no
definition and grants nothing. static/stadion.js asks for the page again and again and changes what differs; elements with
data-key neither move nor go while somebody points at a row.

Templates write links as "/ui/…" and "/v2/…"; render makes them relative, so that any prefix of a proxy works.

A new page is a row in pages, a function and a template; a new action is a row in actions and a link to ?ask=.
*/
package ui
