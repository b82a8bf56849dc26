package format

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"stadion/core"
)

// Number formats x with at most three decimals and with commas between thousands, such as "1,032" or "0.5".
func Number(x float64) string {
	text := strconv.FormatFloat(math.Round(x*1000)/1000, 'f', -1, 64)
	integer, _, _ := strings.Cut(text, ".")
	for pos := len(integer) - 3; pos > 0 && text[pos-1] != '-'; pos -= 3 {
		text = text[:pos] + "," + text[pos:]
	}
	return text
}

// Count formats a number followed by a regular noun in the singular or plural, such as "1 instance" or "0.5 CPUs".
func Count[N int | float64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Number(float64(n)) + " " + noun
}

// Conjugate returns the form of a regular verb that agrees with n, such as "runs" for 1 and "run" for 2.
func Conjugate(n int, verb string) string {
	if n == 1 {
		return verb + "s"
	}
	return verb
}

// IsAre returns "is" if n is 1, and "are" otherwise.
func IsAre(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

// Size formats a number of MiB, such as "512 MiB" or "3.5 GiB". It uses the largest of MiB, GiB and TiB that gives a
// value of at least 1.
func Size(mib float64) string {
	unit := "MiB"
	for _, larger := range []string{"GiB", "TiB"} {
		if mib >= 1024 {
			mib /= 1024
			unit = larger
		}
	}
	return Number(math.Round(mib*100)/100) + " " + unit
}

const day = 24 * time.Hour

// Duration formats d in a single unit, such as "23 s", "8 min", "3 h" or "21 days".
func Duration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return strconv.Itoa(int(max(d, 0).Round(time.Second)/time.Second)) + " s"
	case d < 2*time.Hour:
		return strconv.Itoa(int(d/time.Minute)) + " min"
	case d < 2*day:
		return strconv.Itoa(int(d/time.Hour)) + " h"
	}
	return Count(int(d/day), "day")
}

// Ago formats t relative to now, such as "8 min ago". For a time more than a week ago, it returns the date in UTC.
func Ago(t, now core.Timestamp) string {
	d := now.Sub(t)
	switch {
	case d < time.Second:
		return "just now"
	case d <= 7*day:
		return Duration(d) + " ago"
	}
	return "on " + t.Time().Format("2 Jan 2006")
}

// ShortIDLength is the number of characters that a ShortID takes from a UUID.
const ShortIDLength = 5

// IsShortID reports whether id has the form of a ShortID.
func IsShortID(id string) bool { return len(id) == ShortIDLength || isMemberShortID(id) }

// isMemberShortID reports whether id has the form of a member's ShortID.
func isMemberShortID(id string) bool {
	prefix, short, _ := strings.Cut(id, "-")
	number, hasPrefix := strings.CutPrefix(prefix, "m")
	isNumber := number != "" && strings.Trim(number, "0123456789") == ""
	return hasPrefix && isNumber && len(short) == ShortIDLength && strings.Trim(short, "0123456789abcdef") == ""
}

// ShortID returns the short name of an instance or a task, which is five characters of its UUID. These are the first five,
// except in the time-based UUIDs of instances that Marathon has launched. A member's name begins with its number, as in "m2-4f0c1".
func ShortID[ID ~string](id ID) string {
	if isMemberShortID(string(id)) {
		return string(id)
	}

	instance, isInstance := core.ParseInstanceID(string(id))
	if !isInstance {
		name, _ := core.ParseTaskID(core.TaskID(id))
		instance = name.Instance
	}

	text := cmp.Or(instance.UUID(), string(id))
	if member := instance.Member(); member != 0 {
		return fmt.Sprintf("m%d-%s", member, text[:ShortIDLength])
	}

	// The first field of a time-based UUID is a clock, so instances that start together differ only at its end.
	if parsed, err := uuid.Parse(instance.UUID()); err == nil && parsed.Version() == 1 {
		clock, _, _ := strings.Cut(text, "-")
		return clock[len(clock)-ShortIDLength:]
	}
	return text[:min(len(text), ShortIDLength)]
}

// Truncate shortens a string to at most n characters. A shortened string ends in an ellipsis.
func Truncate(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(text)[:n-1]) + "…"
}

// Sentence capitalizes text and ends it with a period. It returns "" for an empty string.
func Sentence(text string) string {
	text = strings.TrimRight(text, ". \n")
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}

// List joins up to limit items and counts the remaining ones, such as "image, mem and 3 more".
func List(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:limit], ", ") + " and " + Number(float64(len(items)-limit)) + " more"
}

// LabelVersion is the label with which users give a version a display name.
const LabelVersion = "STADION_VERSION"

const maxVersionLength = 40 // maximum length of a version name, in characters

// Version returns the display name of a spec's version. The display name is the version's number, followed by its
// VersionName if it has one, such as "v3" or "v3 (2.7.4)". A version from a Marathon server has no number, so it is
// shown as its VersionName. If it has no VersionName either, it is shown as the time of its last configuration change.
// Scaling does not change the result.
func Version(spec core.RunSpec) string {
	number := spec.SpecVersionInfo().Number
	name := VersionName(spec)
	switch {
	case number == 0:
		return cmp.Or(name, Time(spec.SpecVersionInfo().LastConfigChangeAt))
	case name == "" || name == VersionNumber(number):
		return VersionNumber(number)
	}
	return VersionNumber(number) + " (" + name + ")"
}

// ComparedVersion names a version in a comparison with another one. If they belong to different apps, it returns the app's ID.
func ComparedVersion(spec, other core.RunSpec) string {
	if spec.SpecID() != other.SpecID() {
		return string(spec.SpecID())
	}
	return Version(spec)
}

// VersionNumber formats a version number, such as "v3".
func VersionNumber(n int) string { return "v" + strconv.Itoa(n) }

// VersionName returns the name that the user gave a version. This is the value of LabelVersion if that label is set,
// and otherwise the tag or digest of the image. The result is "" if the version has no such label, tag or digest.
func VersionName(spec core.RunSpec) string {
	if name := spec.SpecLabels()[LabelVersion]; name != "" {
		return Truncate(name, maxVersionLength)
	}

	for _, image := range core.Images(spec) {
		name, digest, _ := strings.Cut(image, "@")
		lastElement := name[strings.LastIndex(name, "/")+1:]
		if _, tag, _ := strings.Cut(lastElement, ":"); tag != "" && tag != "latest" {
			return Truncate(tag, maxVersionLength)
		}
		if _, digits, _ := strings.Cut(digest, ":"); len(digits) >= 7 {
			return digits[:7]
		}
	}
	return ""
}

// Time formats t in UTC for use as a version name.
func Time(t core.Timestamp) string { return t.Time().Format("2 Jan 15:04:05") }

// violationReplacer translates Marathon's validation error keys to plain English, and adds remedies. It is used only for
// display, because the API must return Marathon's messages unchanged.
var violationReplacer = strings.NewReplacer(
	"error.expected.jsarray", "must be a list",
	"error.expected.jsobject", "must be an object",
	"error.expected.jsboolean", "must be true or false",
	"error.expected.jsnumber", "must be a number",
	"error.expected.jsstring", "must be a string",
	"error.expected.int", "must be a whole number",
	"error.expected.long", "must be a whole number",
	"error.maxLength", "is too long",
	"error.minLength", "is too short",
	"error.max", "is too large",
	"error.min", "is too small",
	"error.pattern", "contains invalid characters",
	"error.path.missing", "is missing",
	"error.unknown.enum.literal", "is not one of the allowed values",
	"Resident apps cannot have the role *", residentRoleAdvice,
	"Resident pods cannot have the role *", residentRoleAdvice,
)

const residentRoleAdvice = `persistent volumes need a role other than *; use an ID in a group, such as /shop/db, and set "role" to ` +
	`the name of the top-level group, such as "shop", or start the servers with --mesos_role`

// Violation returns a validation message from the API with Marathon's error keys replaced by plain English.
func Violation(text string) string {
	// Marathon quotes the whole object that lacks a field, including the values of its variables, which must stay out of logs.
	if field, _, isMissing := strings.Cut(text, " is undefined on object: "); isMissing {
		text = field + " is required"
	}
	return violationReplacer.Replace(text)
}

// Bytes formats a number of bytes like Size.
func Bytes(n int) string { return Size(float64(n) / (1 << 20)) }

// ShellQuote returns word quoted for a POSIX shell, or unchanged if it needs no quotes.
func ShellQuote(word string) string {
	isSpecial := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+=:@,", r)
	}
	if word != "" && !strings.ContainsFunc(word, isSpecial) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
