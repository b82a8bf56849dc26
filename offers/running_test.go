package offers

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"stadion/core"
)

func TestRecoverHostPorts(t *testing.T) {
	const pod = `{"containers":[{"name":"_app","endpoints":[%s]}],"networks":[{"mode":"host"}]}`
	for name, c := range map[string]struct {
		spec      string
		allocated []int
		announced []AnnouncedPort
		want      []int // nil if the ports cannot be recovered
	}{
		"by name and order": {`{"networks":[{"mode":"host"}],"portDefinitions":[{},{"name":"x"},{}]}`, []int{1, 2, 3},
			[]AnnouncedPort{{"", 3}, {"", 3}, {"x", 1}, {"", 2}}, []int{3, 1, 2}},
		"mapping without a host port": {`{"networks":[{"mode":"container"}],"container":{"portMappings":
			[{"containerPort":80},{"hostPort":0},{"hostPort":7}]}}`, []int{5, 7},
			[]AnnouncedPort{{"", 80}, {"", 5}, {"", 7}}, []int{0, 5, 7}},
		"more ports than defined": {`{"networks":[{"mode":"host"}],"portDefinitions":[{}]}`, []int{1, 2},
			[]AnnouncedPort{{"", 1}, {"", 2}}, nil},
		"one endpoint is not announced": {`{"name":"a"},{"name":"b"}`, []int{1, 2}, []AnnouncedPort{{"b", 1}},
			[]int{2, 1}},
		"two endpoints are not announced": {`{"name":"a"},{"name":"b"}`, []int{1, 2}, nil, nil},
	} {
		var spec core.RunSpec = &core.App{}
		if strings.HasPrefix(c.spec, `{"name"`) {
			spec, c.spec = &core.Pod{}, strings.Replace(pod, "%s", c.spec, 1)
		}
		if err := json.Unmarshal([]byte(c.spec), spec); err != nil {
			t.Fatal(err)
		}
		got, ok := RecoverHostPorts(spec, map[string]RunningTask{"_app": {Allocated: c.allocated,
			Announced: c.announced}})
		if ok != (c.want != nil) || ok && !reflect.DeepEqual(got["_app"], c.want) {
			t.Errorf("%s: got %v, %v; want %v", name, got, ok, c.want)
		}
	}
}
