package flags

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is the type of a flag's value.
type Kind int8

// The kinds of flags. Numbers and durations must not be negative.
const (
	KindString Kind = iota
	KindInt
	KindFloat
	KindBool // set with --NAME or --disable_NAME
	KindDuration
)

// Support describes how Stadion handles a flag.
type Support int8

// The support levels. The server logs a warning for each flag that is set and is not Supported.
const (
	Supported Support = iota
	Different         // has a different meaning than in Marathon
	NoEffect          // is accepted only so that existing command lines keep working
)

const (
	unitMilliseconds = "milliseconds"
	unitSeconds      = "seconds"
)

// Flag is one row of a flag table.
type Flag struct {
	Name    string // without the leading dashes
	Default string // written as on the command line
	Kind    Kind
	Unit    string // the unit of a plain number, such as "milliseconds" or "bytes"; empty if there is none
	Support Support
	// Help describes the flag. If the flag is not Supported, Help is also the text of the warning.
	Help string
	// IsSecret reports whether the value can contain credentials. The API never returns such a value.
	IsSecret bool
	// IsKeyword reports whether the value is converted to lower case.
	IsKeyword bool
	// IsRepeatable reports whether the flag can be given several times.
	IsRepeatable bool
	// IsCommon reports whether the short help lists the flag. See Command.Help.
	IsCommon bool
	IsHidden bool // appears neither in the help nor in the manual
	// Choices lists the valid values other than the default. It is nil unless OneOf has restricted the flag.
	Choices []string

	separator string                   // joins the values of a repeatable flag
	isList    bool                     // check applies to each comma-separated element
	check     func(value string) error // validates a value other than the default; may be nil
	assign    func(value string)       // stores a valid value in the flag's field; nil if the flag has no field
	isSet     *bool                    // receives whether the flag is set; may be nil
}

// String returns a flag whose value is any string.
func String(name, defaultValue, help string) Flag {
	return Flag{Name: name, Default: defaultValue, Kind: KindString, Help: help}
}

// Int returns a flag whose value is a whole number.
func Int(name string, defaultValue int64, help string) Flag {
	return Flag{Name: name, Default: strconv.FormatInt(defaultValue, 10), Kind: KindInt, Help: help}
}

// Float returns a flag whose value is a number that may have a fraction.
func Float(name string, defaultValue float64, help string) Flag {
	return Flag{Name: name, Default: strconv.FormatFloat(defaultValue, 'f', -1, 64), Kind: KindFloat, Help: help}
}

// Bool returns a flag that is turned on with --NAME and off with --disable_NAME.
func Bool(name string, defaultValue bool, help string) Flag {
	return Flag{Name: name, Default: strconv.FormatBool(defaultValue), Kind: KindBool, Help: help}
}

// Duration returns a flag whose value is 0 or has a unit, such as 30s.
func Duration(name, defaultValue, help string) Flag {
	return Flag{Name: name, Default: defaultValue, Kind: KindDuration, Help: help}
}

// Milliseconds returns a duration flag for which a plain number means milliseconds. Use it only for a flag that Marathon
// or Chronos has.
func Milliseconds(name string, defaultValue int64, help string) Flag {
	f := Int(name, defaultValue, help)
	f.Kind = KindDuration
	f.Unit = unitMilliseconds
	return f
}

// Seconds is like Milliseconds, but a plain number means seconds.
func Seconds(name string, defaultValue int64, help string) Flag {
	return Milliseconds(name, defaultValue, help).WithUnit(unitSeconds)
}

// WithUnit returns f with the given unit.
func (f Flag) WithUnit(unit string) Flag {
	f.Unit = unit
	return f
}

// Secret returns f marked as containing credentials.
func (f Flag) Secret() Flag {
	f.IsSecret = true
	return f
}

// Keyword returns f marked as case-insensitive.
func (f Flag) Keyword() Flag {
	f.IsKeyword = true
	return f
}

// Repeatable returns f marked as a list flag that can be given more than once.
func (f Flag) Repeatable() Flag {
	f.IsRepeatable = true
	f.separator = ","
	return f
}

// Common returns f marked as one of the few flags that most installations set.
func (f Flag) Common() Flag {
	f.IsCommon = true
	return f
}

// Differs returns f marked as having a different meaning than in Marathon.
func (f Flag) Differs() Flag {
	f.Support = Different
	return f
}

// Ignored returns f marked as having no effect. The flag's help text must give the reason or an alternative.
func (f Flag) Ignored() Flag {
	f.Support = NoEffect
	return f
}

// IsList reports whether the value of f is a comma-separated list.
func (f Flag) IsList() bool { return f.isList }

// RequiresUnit reports whether f is a duration flag that rejects a plain number.
func (f Flag) RequiresUnit() bool { return f.Kind == KindDuration && f.Unit == "" }

// durationUnit returns the unit in which a duration flag interprets a plain number.
func (f Flag) durationUnit() time.Duration {
	if f.Unit == unitSeconds {
		return time.Second
	}
	return time.Millisecond
}

// normalize validates a flag value and returns its canonical form. It converts keywords to lower case, and it converts
// a duration to a plain number if the flag has a unit.
func (f Flag) normalize(value string) (string, error) {
	if f.IsKeyword {
		return strings.ToLower(value), nil
	}
	if f.Kind == KindString || f.Kind == KindBool {
		return value, nil
	}

	if f.RequiresUnit() {
		if d, err := time.ParseDuration(value); err != nil || d < 0 || d%time.Millisecond != 0 {
			return "", fmt.Errorf("invalid value %q of --%s: expected a duration with the unit ms, s, m or h, such as 30s or 24h",
				value, f.Name)
		}
		return value, nil
	}

	n, err := strconv.ParseFloat(value, 64)
	isInRange := err == nil && n >= 0 && n < math.MaxInt64
	if isInRange && (f.Kind == KindFloat || n == math.Trunc(n)) {
		return value, nil
	}

	switch f.Kind {
	case KindFloat:
		return "", fmt.Errorf("invalid value %q of --%s: expected a non-negative number", value, f.Name)
	case KindInt:
		return "", fmt.Errorf("invalid value %q of --%s: expected a non-negative integer", value, f.Name)
	}

	d, err := time.ParseDuration(value)
	if err != nil || d < 0 || d%f.durationUnit() != 0 {
		return "", fmt.Errorf("invalid value %q of --%s: expected a whole, non-negative number of %s, "+
			"or a duration such as 30s, 5m or 24h", value, f.Name, f.Unit)
	}
	return strconv.FormatInt(int64(d/f.durationUnit()), 10), nil
}

// Group is a section of the help, with the flags of one feature.
type Group struct {
	Name  string
	Flags []Flag
}

// Command describes a subcommand and its flags.
type Command struct {
	Name    string // the words after "stadion", such as "takeover revert"
	Operand string // the name of the positional argument, in brackets if it is optional; empty if there is none
	Summary string
	// Description, Examples and Topic are for the commands that operators run while no server can show the manual. They are a
	// paragraph, command lines, and the argument of "stadion help" that prints the procedure.
	Description string
	Examples    []string
	Topic       string

	Groups []Group
	// ServerGroups holds the flags that the command shares with stadion server. Only --help-all lists them.
	ServerGroups []Group
	// HasShortHelp reports whether --help lists only the flags that are marked as common.
	HasShortHelp bool
	// HasShortFlags reports whether the command accepts Marathon's single-letter flags.
	HasShortFlags bool

	// bind returns the same command with its flags bound to the fields of other settings. See define.
	bind func(*Settings) Command
}

// Flags returns all flags that the command accepts, in the order in which the help shows them.
func (c Command) Flags() []Flag {
	var flags []Flag
	for _, group := range slices.Concat(c.Groups, c.ServerGroups) {
		flags = append(flags, group.Flags...)
	}
	return flags
}

// Lookup returns the flag with the given name, and whether the command has it.
func (c Command) Lookup(name string) (Flag, bool) {
	for _, f := range c.Flags() {
		if f.Name == name {
			return f, true
		}
	}
	return Flag{}, false
}
