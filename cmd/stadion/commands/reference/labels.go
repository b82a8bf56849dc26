package reference

import "stadion/marathonapi/checks/schema"

func writeLabels(d *document) {
	for _, group := range schema.LabelGroups {
		d.block("## %s", group.Title)
		d.block("%s", group.Introduction)
		d.table("Label", "Value", "Effect")
		for _, l := range group.Labels {
			d.row(code(l.Name), l.Values, l.Description)
		}
	}

	d.block("## Variables in tasks")
	d.block("These names are not labels. Stadion sets them in the environment of jobs, workflows and bound apps.")
	d.table("Variable", "Value")
	for _, variable := range schema.TaskVariables {
		d.row(code(variable[0]), variable[1])
	}
}
