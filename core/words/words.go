package words

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"stadion/core"
)

// Number writes at most three decimals, and commas between thousands: "1,032", "0.5".
func Number(x float64) string {
	text := strconv.FormatFloat(math.Round(x*1000)/1000, 'f', -1, 64)
	whole, _, _ := strings.Cut(text, ".")
	for at := len(whole) - 3; at > 0 && text[at-1] != '-'; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// Count writes a number with its noun: "1 instance", "0.5 CPUs".
func Count[N int | float64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return Number(float64(n)) + " " + noun
}

// Verb is the form of a regular verb that goes with a number: 1 "serves", 2 "serve".
func Verb(n int, verb string) string {
	if n == 1 {
		return verb + "s"
	}
	return verb
}

// Size writes MiB in the largest unit of which there is one: "512 MiB", "3.5 GiB".
func Size(mib float64) string {
	unit := "MiB"
	for _, larger := range []string{"GiB", "TiB"} {
		if mib >= 1024 {
			mib, unit = mib/1024, larger
		}
	}
	return Number(math.Round(mib*100)/100) + " " + unit
}

const day = 24 * time.Hour

// Duration writes a time in one unit: "23 s", "8 min", "3 h", "21 days".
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

// Ago writes "8 min ago" up to a week, and after that the date in UTC.
func Ago(t, now core.Timestamp) string {
	switch d := now.Sub(t); {
	case d < time.Second:
		return "just now"
	case d <= 7*day:
		return Duration(d) + " ago"
	}
	return "on " + t.Time().Format("2 Jan 2006")
}

// Short returns the short name of an instance or a task, which is the first five digits of its UUID.
func Short[ID ~string](id ID) string {
	instance, isInstance := core.ParseInstanceID(string(id))
	if !isInstance {
		name, _ := core.ParseTaskID(core.TaskID(id))
		instance = name.Instance
	}
	text := cmp.Or(instance.UUID(), string(id))
	return text[:min(len(text), 5)]
}

// Cut shortens a text to so many characters, of which the last is an ellipsis.
func Cut(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	return string([]rune(text)[:n-1]) + "…"
}

// Sentence gives a text its capital letter and its full stop.
func Sentence(text string) string {
	text = strings.TrimRight(text, ". \n")
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:] + "."
}

// List names the first few things and counts the others: "image, mem and 3 more".
func List(all []string, few int) string {
	if len(all) <= few {
		return strings.Join(all, ", ")
	}
	return strings.Join(all[:few], ", ") + " and " + Number(float64(len(all)-few)) + " more"
}

// LabelVersion is the label that names a version.
const LabelVersion = "STADION_VERSION"

const maxVersion = 40 // characters of a version's name

// Version is what people call a version: its label, else the tag or digest of its image, else when its configuration
// was made, in UTC (U-12). Scaling keeps the name.
func Version(spec core.RunSpec) string {
	if name := spec.SpecLabels()[LabelVersion]; name != "" {
		return Cut(name, maxVersion)
	}
	for _, image := range core.Images(spec) {
		name, digest, _ := strings.Cut(image, "@")
		if _, tag, _ := strings.Cut(name[strings.LastIndex(name, "/")+1:], ":"); tag != "" && tag != "latest" {
			return Cut(tag, maxVersion)
		}
		if _, digits, _ := strings.Cut(digest, ":"); len(digits) >= 7 {
			return digits[:7]
		}
	}
	return Time(spec.Stamps().LastConfigChangeAt)
}

// Time is a moment as the name of a version, in UTC.
func Time(t core.Timestamp) string { return t.Time().Format("2 Jan 15:04:05") }

// Versions names two versions so that they can be told apart: where both have the same tag, with their times.
func Versions(a, b core.RunSpec) (string, string) {
	x, y := Version(a), Version(b)
	timeA, timeB := Time(a.Stamps().LastConfigChangeAt), Time(b.Stamps().LastConfigChangeAt)
	if x != y || timeA == timeB {
		return x, y
	}
	return x + " of " + timeA, y + " of " + timeB
}

// violations are Marathon's keys of mistakes in a definition, which the API has to keep.
var violations = strings.NewReplacer("error.expected.jsarray", "must be a list", "error.expected.jsobject",
	"must be an object", "error.expected.jsboolean", "must be true or false", "error.expected.jsnumber",
	"must be a number", "error.expected.jsstring", "must be a text", "error.expected.int", "must be a whole number",
	"error.expected.long", "must be a whole number", "error.maxLength", "is too long", "error.minLength", "is too short",
	"error.max", "is too large", "error.min", "is too small", "error.pattern", "has characters that it must not have",
	"error.path.missing", "is missing", "error.unknown.enum.literal", "is none of the values that it can have")

// Violation is what the API says of a field, with words for Marathon's keys.
func Violation(text string) string { return violations.Replace(text) }

// Bytes formats a number of bytes like Size.
func Bytes(n int) string { return Size(float64(n) / (1 << 20)) }
