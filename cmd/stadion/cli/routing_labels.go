package cli

import (
	"fmt"

	"stadion/core"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/schema"
)

// warnAboutRoutingLabels warns about each marathon-lb or Traefik label in a document that the gateway cannot apply exactly.
func (c *invocation) warnAboutRoutingLabels(d document) {
	if d.schemaKind.IsJob() {
		return
	}

	config := &definitions.Config{}
	for _, m := range d.members(core.Root) {
		if m.schemaKind == schema.Group || !m.Get("labels").IsObject() {
			continue
		}

		read := config.ImportApp
		if m.schemaKind == schema.Pod {
			read = config.ImportPod
		}
		definition := m.definition
		definition.Set("id", string(m.id))
		imported, err := read(definition.JSON())
		if err != nil {
			continue // Validation reports the invalid definition.
		}

		for _, problem := range routing.CheckLabels(imported.Spec) {
			c.warn(d.file, m.location.At("labels", problem.Label).Line(),
				fmt.Sprintf("label %q of %s in the gateway: %s", problem.Label, m.id, problem.Message))
		}
	}
}
