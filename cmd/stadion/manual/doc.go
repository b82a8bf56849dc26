/*
Package manual serves the user manual at /docs/. It needs neither a leader nor etcd, so operators can read it on any
server during an outage. It also provides the text that "stadion help" prints without a server (text.go).

The source is the Markdown in cmd/stadion/docs, which the binary embeds. The page NAME.md is served at /docs/NAME. The
navigation is taken from README.md. Each second-level heading there is a group, and each list item that starts with a link
to a page is an entry. The four parts with the guides come first, and the reference last. All but the first group are folded.
Headings get the same anchors as on GitHub, so links work both in the repository and in the binary.

A page may link to other pages, to images in its directory, to files in ../packaging and to absolute URLs. The rest of
the repository is not embedded. All served links are relative, so the manual works behind a proxy with a path prefix.

The search ranks sections by their words, with stemming and the synonyms in words.go. If readers know a section's topic
by other terms, list them in a line "<!-- search: TERMS -->" below the heading.

Each subject has one page, which begins with the common task and ends with its limits. CONTRIBUTING.md says which facts
belong in a guide. The pages whose names start with "reference-" are lists to look things up in, and the search ranks them
below the guides.
Diagrams are hand-written SVG files with their own background and dark colors.
Screenshots are taken by hand at the step that they show, and reduced with pngquant, because the binary embeds them.

To add a page, write it and list it in README.md. The tests of this package check the index and all links, and
compat-tests/manual runs the commands on the page. The subpackage reference generates the reference pages that
are derived from the code.
*/
package manual
