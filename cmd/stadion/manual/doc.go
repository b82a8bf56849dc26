/*
Package manual serves the user manual at /docs/. It needs neither a leader nor etcd, so operators can read it on any
server during an outage.

The source is the Markdown in cmd/stadion/docs, which the binary embeds. The page NAME.md is served at /docs/NAME. The
navigation is taken from README.md, which offers three paths, and from contents.md, whose groups are folded. In both, each
second-level heading is a group, and each list item that starts with a link to a page is an entry.
Headings get the same anchors as on GitHub, so links work both in the repository and in the binary.

A page may link to other pages, to images in its directory, to files in ../packaging and to absolute URLs. The rest of
the repository is not embedded. All served links are relative, so the manual works behind a proxy with a path prefix.

The search ranks sections by their words, with stemming and the synonyms in words.go. If readers know a section's topic
by other terms, list them in a line "<!-- search: TERMS -->" below the heading.

A guide begins with the common case, and its tables of rules belong in a page whose name starts with "reference-". The
search ranks those pages below the guides. Diagrams are hand-written SVG files with their own background and dark colors.
Screenshots are taken by hand at the step that they show, and reduced with pngquant, because the binary embeds them.

To add a page, write it and list it in contents.md. The tests of this package check the index and all links, and
compat-tests/manual runs the commands on the page. The subpackage reference generates the reference pages that
are derived from the code.
*/
package manual
