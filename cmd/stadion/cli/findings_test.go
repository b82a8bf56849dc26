package cli

import (
	"testing"

	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/types"
)

func TestYesAcceptsNoMistakeInAGroupFile(t *testing.T) {
	var o changeOptions
	o.yes = true
	p := &preview{Plan: types.Plan{Warnings: []types.Warning{{ID: "/shop/db", LosesData: true, Field: "container.volumes"}}}}

	for kind, want := range map[schema.Kind]bool{schema.App: false, schema.Group: true} {
		ch := change{isEdit: true, documents: []document{{schemaKind: kind, definition: `{"id": "/shop"}`}}}
		if got := o.findObjection(ch, p); (got != nil) != want {
			t.Errorf("findObjection() with --yes for the kind %v = %v; want an objection: %t", kind, got, want)
		}
	}
}
