package core

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseReceiversRejectsInvalidLists(t *testing.T) {
	for _, list := range []string{"", "web", "#", "#a,", "#a b", "none, #a", "#a,#b,#c,#d,#e,#f", "webhook:http://host/x",
		"mail:a", "mail:a%evil.com@example.com", "mail:a@example.com\r\nBcc: b@evil.com", "mail:a@b@example.com",
		"mail:" + strings.Repeat("a", 300) + "@example.com"} {
		if got, err := ParseReceivers(list); err == nil {
			t.Errorf("ParseReceivers(%q) = %v, want an error", list, got)
		}
	}
}

func TestReceiversInLabels(t *testing.T) {
	type labels = map[string]string
	for _, c := range []struct {
		labels labels
		want   string
	}{
		{nil, "[]"},
		{labels{LabelAlert: "webhook:shop, #web,mail:a.b+c@example.com, #web"}, "[#web mail:a.b+c@example.com webhook:shop]"},
		{labels{LabelAlert: "none", LabelAlertSlackChannel: "web"}, "[none]"},
		{labels{LabelAlert: "#a", LabelAlertsEnabled: "false"}, "[#a]"},
		{labels{LabelAlert: "invalid", LabelAlertSlackChannel: "web"}, "[#web]"},
		{labels{LabelAlertsEnabled: "false", LabelAlertSlackChannel: "web"}, "[none]"},
		{labels{LabelAlertsEnabled: "true", LabelAlertSlackChannel: "@ben"}, "[@ben]"},
		{labels{LabelAlertSlackChannel: "web,webhook:shop"}, "[]"},
	} {
		if got := fmt.Sprint(ReceiversInLabels(c.labels)); got != c.want {
			t.Errorf("ReceiversInLabels(%v) = %s, want %s", c.labels, got, c.want)
		}
	}
}
