package flags

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestParseMarathon(t *testing.T) {
	for name, c := range map[string]struct {
		args, environ, unrecognized string
		want                        map[string]string
	}{
		"arguments and variables": {
			args:    "--disable_http -h a --metrics_statsd --zk=zk://z/m --ssl_keystore_password -secret",
			environ: "PATH=/bin MARATHON_APP_ID=/m MARATHON_HA= MESOSPHERE_HTTP_CREDENTIALS=u:p",
			want: map[string]string{"http": "false", "hostname": "a", "metrics_statsd": "true", "zk": "zk://z/m",
				"ssl_keystore_password": "-secret", "ha": "true", "http_credentials": "u:p"},
		},
		"copies by the scripts of 1.4": {
			args:    "--mesos_role argument",
			environ: "MARATHON_CMD_MESOS_USER=copy MARATHON_MESOS_USER=variable MARATHON_MESOS_ROLE=variable",
			want:    map[string]string{"mesos_role": "argument", "mesos_user": "copy"},
		},
		"unknown names and invalid values": {
			args:         "--vendor_token -secret --vendor_key=secret --vendor_switch --http_port secret stray --mesos_role r",
			environ:      "MARATHON_VENDOR=secret",
			want:         map[string]string{"mesos_role": "r"},
			unrecognized: "--http_port --vendor_key --vendor_switch --vendor_token MARATHON_VENDOR",
		},
	} {
		given, unrecognized := ParseMarathon(strings.Fields(c.args), strings.Fields(c.environ))
		if !maps.Equal(given, c.want) || !slices.Equal(unrecognized, strings.Fields(c.unrecognized)) {
			t.Errorf("%s: got %v and %v, want %v and %s", name, given, unrecognized, c.want, c.unrecognized)
		}
	}
}
