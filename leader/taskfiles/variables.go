package taskfiles

import (
	"bufio"
	"bytes"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"stadion/core/lazyregexp"
	"stadion/offers"
)

// variableName matches the names that Docker reads unchanged from a file.
var variableName = lazyregexp.New(`^[^#=\pZ\pC]+$`)

// formatVariables returns the parts of a file for Docker's --env-file. The map holds the name of each variable's secret.
func formatVariables(variables map[string]string, values offers.SecretValues) (parts [][]byte) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		parts = append(parts, []byte(name+"="), values[variables[name]], []byte("\n"))
	}
	return parts
}

// CheckVariables returns an error message if Docker cannot read one of the variables from a file, and "" otherwise. The format
// has no quoting, so Docker would change such a value, or print it in an error.
func CheckVariables(variables map[string]string, values offers.SecretValues) string {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if problem := checkVariable(name, values[variables[name]]); problem != "" {
			return fmt.Sprintf("Docker cannot read the variable %q from the secret %s, because %s", name, variables[name], problem)
		}
	}
	return ""
}

func checkVariable(name string, value []byte) (problem string) {
	line := bytes.TrimRight(value, "\r\n")
	switch {
	case !variableName.MatchString(name):
		return "the name is invalid; use letters, digits and underscores"
	case bytes.ContainsRune(line, '\n'):
		return "the value contains a newline; use a secret volume"
	case len(line) < len(value):
		return "the value ends with a newline; set the secret again with printf instead of echo, or use a secret volume"
	case !utf8.Valid(value):
		return "the value is not UTF-8 text; use a secret volume"
	case len(name)+len(value)+len("=\n") > bufio.MaxScanTokenSize:
		return "the variable exceeds 64 KiB; use a secret volume"
	}
	return ""
}
