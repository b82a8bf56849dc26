package discovery

import (
	"slices"
	"strings"
)

const maxLabelLength = 63

// ToDNSLabel converts a name to a DNS label in the same way as Mesos-DNS. The result is empty if the name has no
// ASCII letters or digits.
func ToDNSLabel(name string) string {
	label := strings.Trim(strings.Map(toLabelRune, name), "-")
	if len(label) <= maxLabelLength {
		return label
	}

	// A DNS label cannot end with a hyphen, so drop the hyphens around the truncation point before truncating.
	label = strings.TrimRight(label[:maxLabelLength], "-") + strings.TrimLeft(label[maxLabelLength:], "-")
	return label[:min(len(label), maxLabelLength)]
}

// Spellings returns the DNS names for the host name of an app, such as web-shop and web.shop for "web.shop". It returns one
// name if both are equal.
func Spellings(hostname string) []string {
	return slices.Compact([]string{ToDNSLabel(hostname), ToDomain(hostname)})
}

// ToDomain converts each dot-separated part of a name to a DNS label and omits the empty labels.
func ToDomain(name string) string {
	labels := strings.Split(name, ".")
	for i := range labels {
		labels[i] = ToDNSLabel(labels[i])
	}
	return strings.Join(slices.DeleteFunc(labels, func(label string) bool { return label == "" }), ".")
}

// toLabelRune returns the replacement of r in a DNS label, or -1 if r is removed.
func toLabelRune(r rune) rune {
	switch {
	case 'a' <= r && r <= 'z', '0' <= r && r <= '9':
		return r
	case 'A' <= r && r <= 'Z':
		return r + 'a' - 'A'
	case r == '-', r == '.', r == '_':
		return '-'
	}
	return -1
}
