package ui

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/definitions/specdiff"
)

// parameterInput is the field for a parameter of a workflow in the dialog that starts a run.
type parameterInput struct {
	Name, Text string
	IsJSON     bool // the default is not a string
	IsHidden   bool // the default is a secret, which an empty field keeps
}

// readParameters adds a field for each parameter of a workflow to the dialog. It returns the values that differ from their defaults.
func (p *page) readParameters(q *dialog, workflow json.RawMessage) (changed map[string]json.RawMessage, err error) {
	q.Parameters = nil
	changed = map[string]json.RawMessage{}
	for name, preset := range gjson.GetBytes(workflow, "parameters").ForEach {
		in := parameterInput{Name: name.Str, Text: preset.Raw, IsJSON: preset.Type != gjson.String}
		if !in.IsJSON {
			in.Text = strings.ReplaceAll(preset.Str, "\r", "")
		}

		if shown := specdiff.DisplayValue(p.Secret, in.Name, preset.Raw); shown != format.Truncate(preset.Raw, specdiff.MaxValueLength) {
			in.Text, in.IsHidden = "", true
		}

		field := "parameter." + in.Name
		if text := p.postedValue(field); p.r.PostForm.Has(field) && text != in.Text {
			in.Text = text
			changed[in.Name] = json.RawMessage(text)
			if !in.IsJSON {
				changed[in.Name], _ = core.EncodeJSON(text) // A string can always be encoded.
			} else if !json.Valid([]byte(text)) {
				err = core.Errorf(core.Invalid, "The parameter %s must be JSON, such as %s.", in.Name, format.Truncate(preset.Raw, 40))
			}
		}
		if value, isChanged := changed[in.Name]; isChanged {
			q.Command += " " + format.ShellQuote(in.Name+"="+commandValue(in, value))
		}
		q.Parameters = append(q.Parameters, in)
	}
	return changed, err
}

// commandValue returns the value of a parameter for "stadion run", which reads it as JSON if it can.
func commandValue(in parameterInput, value json.RawMessage) string {
	if in.IsJSON || json.Valid([]byte(in.Text)) {
		return string(value)
	}
	return in.Text
}
