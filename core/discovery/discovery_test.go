package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// T-34.
func TestToDNSLabel(t *testing.T) {
	long := strings.Repeat("a", 61)
	for name, want := range map[string]string{
		"Web_1.shop": "web-1-shop", "-a b/ü-": "ab", "__": "", long + "bcd": long + "bc", long + "---xyz": long + "xy",
	} {
		if got := ToDNSLabel(name); got != want {
			t.Errorf("ToDNSLabel(%q) = %q, want %q", name, got, want)
		}
	}
}

// T-13.
func TestParseVIP(t *testing.T) {
	for value, want := range map[string]VIP{
		"/Shop/DB:5432": {Name: "shopdb", Port: 5432},
		" db.prod:80 ":  {Name: "db.prod", Port: 80},
		"10.1.2.3:80":   {Addr: netip.MustParseAddr("10.1.2.3"), Port: 80},
		"[fd00::1]:80":  {Addr: netip.MustParseAddr("fd00::1"), Port: 80},
		"db":            {}, "db:0": {}, "db:65536": {}, "*.db:80": {}, "0.0.0.0:80": {}, ":80": {},
	} {
		if got, err := ParseVIP(value); got != want || (err != nil) != (want == VIP{}) {
			t.Errorf("ParseVIP(%q) = %v, %v, want %v", value, got, err, want)
		}
	}
}

func TestParseName(t *testing.T) {
	const domain = "dc1.test"
	for host, want := range map[string]Name{
		"db-shop.my-marathon.dc1.test":       {domain, AppName, "db-shop"},
		"db.shop.my-marathon.slave.dc1.test": {domain, AppName, "db.shop"},
		"_sql._db._tcp.my-marathon.dc1.test": {domain, AppName, "db"},
		".my-marathon.dc1.test":              {domain, AppName, ""},
		"_leader._tcp.dc1.test":              {domain, MasterName, ""},
		"broker.kafka.dc1.test":              {domain, ForeignName, ""},
		"db.my-marathon." + AutoIPZone:       {DCOSZone, AppName, "db"},
		VIPHost("my_db", "My_Marathon"):      {DCOSZone, VIPName, "my_db"},
		VIPHost("broker", "kafka"):           {DCOSZone, ForeignName, ""},
		"db.my-marathon.mesos":               {},
	} {
		if got, isName := ParseName(host, "My_Marathon", domain); got != want || isName != (want != Name{}) {
			t.Errorf("ParseName(%q) = %v, %v, want %v", host, got, isName, want)
		}
	}
}

func TestFindMentions(t *testing.T) {
	app := &core.App{
		Cmd:    new("java -Dlog.mesos=WARN org.apache.mesos ${STAGE}a.marathon.mesos $MARATHON_APP_LABEL_USED"),
		Env:    map[string]core.EnvValue{"DB": {Value: "B.Marathon.Mesos.:5432"}},
		Labels: map[string]string{"used": "c.marathon.mesos", "unused": "x.marathon.mesos"},
		Container: &core.Container{
			Docker:  &core.Docker{Image: "x.marathon.mesos/app", Parameters: []core.Parameter{{Key: "log-opt", Value: "to=x.mesos"}}},
			Volumes: []core.AppVolume{{Content: new("# x.marathon.mesos\nserver d.marathon.mesos:80${N};")}},
		},
	}

	var got []string
	for _, m := range FindMentions(app, DefaultDomain) {
		got = append(got, fmt.Sprintf("%s %s:%s %v", m.Field, m.Name, m.LiteralPort(), m.IsLiteral()))
	}

	want := []string{"cmd a.marathon.mesos: false", "env.DB b.marathon.mesos:5432 true", "labels.used c.marathon.mesos: true",
		"container.volumes d.marathon.mesos: true"}
	if !slices.Equal(got, want) {
		t.Errorf("FindMentions() = %q, want %q", got, want)
	}
}
