package core

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

func specOf[S any](t *testing.T, text string) *S {
	t.Helper()
	s := new(S)
	if err := json.Unmarshal([]byte(text), s); err != nil {
		t.Fatal(err)
	}
	return s
}

// equivalentAppAndPod returns an app and a pod with the same requirements.
func equivalentAppAndPod(t *testing.T) []RunSpec {
	return []RunSpec{
		specOf[App](t, `{"cpus":1,"mem":2,"disk":3,"gpus":4,"labels":{"a":"b"},"acceptedResourceRoles":["*"],
			"constraints":[["hostname","UNIQUE"],["rack","IS","r"]],"container":{"volumes":[
			{"containerPath":"x","mode":"RW","persistent":{"size":5}},{"containerPath":"h","hostPath":"/h"},
			{"containerPath":"y","mode":"RW","persistent":{"size":6}}]}}`),
		specOf[Pod](t, `{"containers":[{"resources":{"cpus":1,"mem":2,"disk":3,"gpus":4}}],"labels":{"a":"b"},
			"scheduling":{"placement":{"acceptedResourceRoles":["*"],"constraints":[
			{"fieldName":"hostname","operator":"UNIQUE"},{"fieldName":"rack","operator":"IS","value":"r"}]}},"volumes":[
			{"name":"x","persistent":{"size":5}},{"name":"h","host":"/h"},{"name":"y","persistent":{"size":6}}]}`),
	}
}

// TestWorkload checks that apps and pods with the same requirements have the same workload, and that changing a
// workload does not modify the original spec.
func TestWorkload(t *testing.T) {
	was := Workload{Tasks: []Resources{{1, 2, 3, 4}}, AcceptedRoles: []string{"*"}, Labels: map[string]string{"a": "b"},
		Volumes:     []VolumeRequest{{"x", "RW", &PersistentVolume{Size: 5}}, {"y", "RW", &PersistentVolume{Size: 6}}},
		Constraints: []Constraint{{"hostname", "UNIQUE", "", false}, {"rack", "IS", "r", true}}}
	want := Workload{Tasks: []Resources{{1, 9, 3, 4}}, Constraints: was.Constraints[1:],
		Volumes: []VolumeRequest{{"y", "RW", &PersistentVolume{Size: 7}}}}
	for _, spec := range equivalentAppAndPod(t) {
		if same := WithWorkload(spec, func(*Workload) {}); !reflect.DeepEqual(same, spec) {
			t.Errorf("without a change %+v became %+v", spec, same)
		}
		changed := WithWorkload(spec, func(w *Workload) {
			w.Tasks[0].Mem, w.Constraints, w.AcceptedRoles, w.Labels = 9, w.Constraints[1:], nil, nil
			w.Volumes[0].PersistentVolume, w.Volumes[1].PersistentVolume = nil, &PersistentVolume{Size: 7}
		})
		if got := WorkloadOf(changed); !reflect.DeepEqual(got, want) {
			t.Errorf("changed %T: %+v", spec, got)
		}
		if got := WorkloadOf(spec); !reflect.DeepEqual(got, was) {
			t.Errorf("WorkloadOf(%T) = %+v, want it unchanged", spec, got)
		}
		if n := testing.AllocsPerRun(10, func() { RequestedResources(spec) }); n > 0 || RequestedResources(spec) != was.Tasks[0] {
			t.Errorf("%T needs %v, with %v allocations", spec, RequestedResources(spec), n)
		}
	}
}

// TestHostPorts checks the host ports that a spec requires in each network mode.
func TestHostPorts(t *testing.T) {
	const (
		definitions = `"portDefinitions":[{"port":80},{"port":81}]`
		ports       = `[{"hostPort":80},{"hostPort":0},{}]`
		containers  = `"containers":[{"endpoints":` + ports + `},{"endpoints":[{"hostPort":81}]}]`
		own         = `"networks":[{"mode":"container"}]`
	)
	for n, c := range []struct {
		spec RunSpec
		want []int
	}{
		{specOf[App](t, `{`+definitions+`}`), []int{AnyHostPort, AnyHostPort}},
		{specOf[App](t, `{`+definitions+`,"requirePorts":true}`), []int{80, 81}},
		{specOf[App](t, `{`+own+`}`), nil},
		{specOf[App](t, `{`+own+`,"container":{"portMappings":`+ports+`}}`), []int{80, AnyHostPort, NoHostPort}},
		{specOf[Pod](t, `{`+containers+`}`), []int{80, AnyHostPort, AnyHostPort, 81}},
		{specOf[Pod](t, `{`+containers+`,`+own+`}`), []int{80, AnyHostPort, NoHostPort, 81}},
	} {
		if got := HostPorts(c.spec); !slices.Equal(got, c.want) {
			t.Errorf("%d: %v, want %v", n, got, c.want)
		}
	}
}
