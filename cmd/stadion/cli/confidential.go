package cli

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// Output that does not go to a terminal usually ends in the log of a pipeline. It therefore omits the values of variables and
// the contents of files, unless the purpose of the command is to print a definition.

var _ terminal.DetailCell = fieldCell{}

// fieldCell is a table cell with a changed field. The stream that prints the table decides whether the values are shown.
type fieldCell struct {
	prefix string
	field  types.Field
	// showsAddedLines keeps the new lines of a file in a log. They come from the user's files, and a review needs them.
	showsAddedLines bool
}

// Render implements terminal.DetailCell.
func (c fieldCell) Render(isTerminal bool) (text string, lines []string) {
	f := c.field
	if !isTerminal {
		f = specdiff.ConcealField(f)
		if c.showsAddedLines && specdiff.HasLines(c.field) && len(f.Lines) == 0 {
			f.Lines = withoutOldLines(c.field.Lines)
		}
	}
	return c.prefix + formatFieldChange(f), f.Lines
}

// withoutOldLines returns a unified diff without its context and without the text of its removed lines.
func withoutOldLines(diff []string) (lines []string) {
	for _, line := range diff {
		switch {
		case strings.HasPrefix(line, "-"):
			lines = append(lines, "-"+specdiff.Hidden)
		case !strings.HasPrefix(line, " "):
			lines = append(lines, line)
		}
	}
	return lines
}

// concealFacts returns the variables of a task without their values.
func concealFacts(variables []types.Fact) (concealed []types.Fact) {
	for _, v := range variables {
		concealed = append(concealed, types.Fact{Name: v.Name, Text: specdiff.Hidden})
	}
	return concealed
}

// concealResponse returns an API response without the values of variables and the contents of files. It changes only the parts
// that quote a definition, and keeps the order of the others.
func concealResponse(response any) (json.RawMessage, error) {
	encoded, err := core.EncodeJSON(response)
	if err != nil {
		return nil, err
	}
	return json.RawMessage(concealPart("", gjson.ParseBytes(encoded))), nil
}

// concealPart implements concealResponse for the value of a key. The elements of a list have the key of the list.
func concealPart(key string, v gjson.Result) string {
	switch {
	case v.Type != gjson.JSON, key == "outputs": // The outputs of a workflow are its results, and can have any keys.
		return v.Raw
	case v.IsArray():
		var elements []string
		for _, element := range v.ForEach {
			elements = append(elements, concealPart(key, element))
		}
		return "[" + strings.Join(elements, ",") + "]"
	case key == "definition", key == "parameters":
		return string(specdiff.Conceal(secretNamePattern, key, []byte(v.Raw), nil))
	case key == "fields":
		var f types.Field
		_ = json.Unmarshal([]byte(v.Raw), &f) // A field that cannot be decoded stays empty.
		return encodePlain(specdiff.ConcealField(f))
	case key == "env":
		return encodePlain(types.Fact{Name: v.Get("name").Str, Text: specdiff.Hidden})
	case key == "diff":
		return mapObject(v, concealChange)
	}
	return mapObject(v, concealPart)
}

// concealChange conceals the old and the new value of a top-level field in a dry run.
func concealChange(field string, change gjson.Result) string {
	opposite := map[string]string{"from": "to", "to": "from"}
	return mapObject(change, func(side string, value gjson.Result) string {
		return string(specdiff.Conceal(secretNamePattern, field, []byte(value.Raw), []byte(change.Get(opposite[side]).Raw)))
	})
}

// mapObject returns a JSON object in which each value is replaced with the JSON that a function returns for it.
func mapObject(object gjson.Result, replace func(key string, value gjson.Result) string) string {
	var members []string
	for key, value := range object.ForEach {
		members = append(members, key.Raw+":"+replace(key.Str, value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// encodePlain returns the JSON of a value that consists of strings, and can therefore always be encoded.
func encodePlain(v any) string {
	encoded, _ := core.EncodeJSON(v)
	return string(encoded)
}
