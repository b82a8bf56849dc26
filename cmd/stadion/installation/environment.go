package installation

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Environment holds the variables of a systemd environment file.
type Environment map[string]string

// Variable returns the name of the variable that sets a flag.
func Variable(flag string) string { return "MARATHON_" + strings.ToUpper(flag) }

// Flag returns the value that the environment gives to a flag, or "".
func (e Environment) Flag(name string) string { return e[Variable(name)] }

// List returns the variables as sorted strings of the form KEY=value.
func (e Environment) List() []string {
	var list []string
	for _, key := range slices.Sorted(maps.Keys(e)) {
		list = append(list, key+"="+e[key])
	}
	return list
}

var (
	plainValue   = regexp.MustCompile(`^[\w@%+=:,./*\[\]-]*$`)
	escapeValue  = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `$`, `\$`, "`", "\\`")
	escapedValue = regexp.MustCompile("\\\\([\\\\\"$`])")
)

// Encode returns the variables in the format of an environment file. Values must not contain line breaks.
func (e Environment) Encode() string {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(e)) {
		value := e[key]
		if !plainValue.MatchString(value) {
			value = `"` + escapeValue.Replace(value) + `"`
		}
		text.WriteString(key + "=" + value + "\n")
	}
	return text.String()
}

// ParseEnvironment reads an environment file in which every variable is on one line. Errors quote no value.
func ParseEnvironment(contents []byte) (Environment, error) {
	e := Environment{}
	for n, line := range strings.Split(string(contents), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}

		key, value, hasValue := strings.Cut(line, "=")
		value = strings.TrimSpace(value)
		isQuoted := value != "" && (value[0] == '"' || value[0] == '\'')
		lacksClosingQuote := isQuoted && (len(value) < 2 || value[len(value)-1] != value[0])
		if !hasValue || lacksClosingQuote {
			return nil, fmt.Errorf("line %d: expected NAME=value on one line", n+1)
		}

		switch {
		case isQuoted && value[0] == '"':
			value = escapedValue.ReplaceAllString(value[1:len(value)-1], "$1")
		case isQuoted:
			value = value[1 : len(value)-1]
		}
		e[strings.TrimSpace(key)] = value
	}
	return e, nil
}

// ReadEnvironment merges environment files. Later files take precedence, and missing files are skipped.
func (l Layout) ReadEnvironment(names ...string) (Environment, error) {
	merged := Environment{}
	for _, name := range names {
		contents, err := l.Read(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		e, err := ParseEnvironment(contents)
		if err != nil {
			return nil, fmt.Errorf("%s, %w", name, err)
		}
		maps.Copy(merged, e)
	}
	return merged, nil
}

// ServerSettings returns the environment with which systemd starts this machine's server.
func (l Layout) ServerSettings() (Environment, error) {
	return l.ReadEnvironment(PackageEnvFile, SettingsFile, MachineEnvFile)
}
