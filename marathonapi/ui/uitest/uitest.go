// Package uitest lets tests submit the forms of the web UI as a browser without JavaScript does.
package uitest

import (
	"net/url"
	"strings"

	"golang.org/x/net/html"
)

// FormValues returns the values of all inputs, text areas and selections in an HTML document or fragment, without those of buttons and
// of the search in the page's header.
func FormValues(page string) url.Values {
	root, _ := html.Parse(strings.NewReader(page)) // Only a reader can make the parser fail.
	values := url.Values{}
	for node := range root.Descendants() {
		name, hasName := attribute(node, "name")
		if id, _ := attribute(node.Parent, "id"); !hasName || id == "search" {
			continue
		}

		if value, isSubmitted := controlValue(node); isSubmitted {
			values.Add(name, strings.ReplaceAll(value, "\n", "\r\n"))
		}
	}
	return values
}

func controlValue(node *html.Node) (value string, isSubmitted bool) {
	switch node.Data {
	case "textarea":
		return text(node), true
	case "select":
		for option := range node.ChildNodes() {
			if _, isSelected := attribute(option, "selected"); isSelected {
				return text(option), true
			}
		}
	case "input":
		value, _ = attribute(node, "value")
		switch kind, _ := attribute(node, "type"); kind {
		case "hidden":
			return value, true
		case "radio", "checkbox":
			_, isChecked := attribute(node, "checked")
			return value, isChecked
		}
		return strings.ReplaceAll(value, "\n", ""), true
	}
	return "", false
}

func text(node *html.Node) string {
	if node.FirstChild == nil {
		return ""
	}
	return node.FirstChild.Data
}

func attribute(node *html.Node, name string) (value string, exists bool) {
	for _, a := range node.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}
