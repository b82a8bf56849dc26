package cli

import (
	"strings"
	"testing"
)

func TestDescribeVolumeChange(t *testing.T) {
	// A list such as "used spare" holds the states of the volumes a and b. A dash stands for a volume that does not exist.
	parse := func(states string) (volumes []volume) {
		for n, state := range strings.Fields(states) {
			if state != "-" {
				volumes = append(volumes, volume{ID: string(rune('a' + n)), Spec: "/db", Name: "data", Host: "h", State: state})
			}
		}
		return volumes
	}

	tests := []struct{ name, before, after, want string }{
		{"restart", "used spare", "used spare", ""},
		{"growth", "used", "used used", ""},
		{"deletion", "used", "freeing", ""},
		{"scale-down", "used used", "spare used",
			`/db continues with the volume "data" on h (b). /db no longer uses the volume "data" on h (a), whose data is kept.`},
		{"wipe", "used", "- used", `/db now uses a new, empty volume: "data" on h (b). /db no longer has the volume "data" on h (a).`},
		{"wipe beside a spare", "used spare", "freeing used",
			`/db now uses older data from a spare volume: "data" on h (b). /db no longer has the volume "data" on h (a).`},
		{"adoption", "orphaned", "used", `/db now uses the data of a volume that was orphaned: "data" on h (a).`},
	}
	for _, test := range tests {
		b := &volumeBaseline{volumes: parse(test.before)}
		if got := b.describeChange("/db", parse(test.after)); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
