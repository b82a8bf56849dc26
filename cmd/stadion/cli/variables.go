package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/textfile"
	"stadion/marathonapi/checks/schema"
)

// maxVariableFileBytes is Linux's limit for an argument or an environment variable, less some room for its name.
const maxVariableFileBytes = 127 << 10

// variableOptions holds the flags that define the values of ${var.NAME}.
type variableOptions struct{ assignments, variableFiles []string }

func (o *variableOptions) addVariableFlags(f *pflag.FlagSet) {
	f.StringArrayVar(&o.assignments, "var", nil, "Set ${var.NAME} with `NAME=VALUE`, or NAME=@FILE for a file's contents")
	f.StringArrayVar(&o.variableFiles, "var-file", nil, "Read variables from a YAML or JSON `FILE`")
}

// readVariables returns the variables that the flags define. Later files override earlier ones, and --var overrides all files.
// The origins hold the file or flag that has defined each variable.
func (c *invocation) readVariables(o variableOptions) (all schema.Variables, origins map[string]string, err error) {
	all, origins = schema.Variables{}, map[string]string{}
	for _, file := range o.variableFiles {
		data, err := c.readFile(file)
		if err != nil {
			return nil, nil, err
		}
		variables, err := schema.ParseVariables(file, data)
		if err != nil {
			return nil, nil, exitErrorf(exitUsage, "%s: %w", file, err)
		}
		for name, value := range variables {
			all[name], origins[name] = value, file
		}
	}

	for _, assignment := range o.assignments {
		name, value, _ := strings.Cut(assignment, "=")
		if name == "" || value == "" { // An empty value usually comes from an unset shell variable.
			return nil, nil, exitErrorf(exitUsage, "--var %s must have the form NAME=VALUE. For an empty value, use --var-file.",
				assignment)
		}
		all[name], origins[name] = schema.Variable{Text: value}, "--var "+name

		file, isFile := strings.CutPrefix(value, "@")
		if !isFile {
			continue
		}
		text, err := c.readShippedFile(file)
		if err != nil {
			return nil, nil, err
		}
		all[name], origins[name] = schema.Variable{Text: text}, file
	}
	return all, origins, nil
}

// readShippedFile returns the contents of the file in --var NAME=@FILE. They stay unchanged, because a task receives them.
func (c *invocation) readShippedFile(file string) (string, error) {
	data, err := c.readFile(file)
	if err != nil {
		return "", err
	}

	if len(data) > maxVariableFileBytes {
		return "", exitErrorf(exitUsage, "%s must be UTF-8 text of at most %d KiB. Download other files with the field fetch.",
			file, maxVariableFileBytes>>10)
	}
	if err := textfile.Check(data); err != nil {
		return "", exitErrorf(exitUsage, "%s: %w, or download it with the field fetch", file, err)
	}

	if form := textfile.DescribeForm(data); form != "" {
		c.log.PrintLine("note: %s %s, and tasks receive those bytes", file, form)
	}
	return string(data), nil
}

// readWithVariables is like readDocuments, but also substitutes the variables.
func (c *invocation) readWithVariables(o variableOptions, names []string) ([]document, error) {
	variables, origins, err := c.readVariables(o)
	if err != nil {
		return nil, err
	}
	docs, err := c.readDocuments(names)
	if err != nil {
		return nil, err
	}

	var problems, referenced []string
	for _, d := range docs {
		referenced = append(referenced, schema.ReferencedNames(string(d.definition))...)
	}
	if err := variables.CheckSize(referenced); err != nil {
		return nil, exitErrorf(exitUsage, "%w", err).withHint("Nothing was changed. Download large files with the field fetch.")
	}

	for n, d := range docs {
		substituted, err := variables.Substitute(d.schemaKind, string(d.definition))
		if err != nil {
			problems = append(problems, d.file+": "+err.Error())
		}
		docs[n].source = string(d.definition)
		docs[n].definition = definition(substituted)
	}

	c.warnAboutUnusedVariables(o, referenced)
	if len(problems) > 0 {
		return nil, exitErrorf(exitUsage, "%s", strings.Join(problems, "\n")).
			withHint("Nothing was changed. Pass --var NAME=VALUE or --var-file FILE, or write $${var.NAME} for the literal string.")
	}
	return docs, cmp.Or(checkVariableTypes(docs, variables, origins), checkJobCycles(docs))
}

// checkVariableTypes returns an error if a value of the wrong type in a variable makes a definition invalid. Many definitions can
// share the variable, so the error names each value once, together with its origin.
func checkVariableTypes(docs []document, variables schema.Variables, origins map[string]string) error {
	var problems []string
	for _, d := range docs {
		found := variables.FindWrongTypes(d.schemaKind, d.source)
		if len(found) == 0 || d.validate() == nil { // The API converts some values.
			continue
		}

		for _, w := range found {
			problems = append(problems, origins[w.Variable]+": "+w.Message)
		}
	}
	if len(problems) == 0 {
		return nil
	}

	slices.Sort(problems)
	return exitErrorf(exitUsage, "%s", strings.Join(slices.Compact(problems), "\n")).withHint("Nothing was changed.")
}

// warnAboutUnusedVariables warns about each --var whose name is not referenced. A --var-file may have unused names, because
// several definitions share it.
func (c *invocation) warnAboutUnusedVariables(o variableOptions, referenced []string) {
	for _, assignment := range o.assignments {
		name, _, _ := strings.Cut(assignment, "=")
		if slices.Contains(referenced, name) {
			continue
		}

		const maxEdits = 2
		message := fmt.Sprintf("the variable has no effect, because no definition contains ${var.%s}", name)
		isSimilar := func(other string) bool {
			isSet := slices.ContainsFunc(o.assignments, func(a string) bool { return strings.HasPrefix(a, other+"=") })
			return !isSet && core.EditDistance(strings.ToLower(name), strings.ToLower(other)) <= maxEdits
		}
		if n := slices.IndexFunc(referenced, isSimilar); n >= 0 {
			message += fmt.Sprintf("; did you mean %q?", referenced[n])
		}
		c.warn("--var "+name, 0, message)
	}
}

// printDefinition prints one or more definitions so that deploying the output changes nothing.
func (c *invocation) printDefinition(value any, name string) error {
	encoded, err := core.EncodeJSON(value)
	if err != nil {
		return err
	}
	return c.printVerbatim(schema.EscapeReferences(encoded), name)
}
