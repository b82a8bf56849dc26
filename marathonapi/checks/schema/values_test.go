package schema

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
)

func TestWarningsAboutValues(t *testing.T) {
	pod := func(shell, container, pod string) string {
		return fmt.Sprintf(`{"containers": [{"exec": {"command": {"shell": %q}}%s}]%s}`, shell, container, pod)
	}
	for _, test := range []struct {
		kind       Kind
		text, want string // want is empty if there must be no warning
	}{
		{Pod, pod("serve $PORT0 $PORT1", `, "endpoints": [{"name": "web-ui"}]`, ""), "use $ENDPOINT_WEB_UI"},
		{Pod, pod("serve ${PORT1}", "", ""), "uses $PORT1, which is not set in pods; add an endpoint"},
		{Pod, pod("serve", `, "healthCheck": {"exec": {"command": {"shell": "nc $PORT0"}}}`, ""), "healthCheck.exec"},
		{Pod, pod("serve $PORT0", `, "environment": {"PORT0": "80"}`, ""), ""},
		{Pod, pod("serve $PORT0", "", `, "environment": {"PORT0": "80"}`), ""},
		{Pod, pod("PORT0=80; serve $PORT0", "", ""), ""},
		{Pod, pod("serve ${PORT0:-80} $PORT0_NAME $PORT", "", ""), ""},
		{App, `{"cmd": "serve $PORT0"}`, ""},
		{App, `{"container": {"docker": {"image": "web:${TAG}"}}}`, "replaces only ${var.NAME}"},
		{App, `{"container": {"docker": {"image": "web:"}}}`, `"web:" is not a valid image name`},
		{App, `{"container": {"docker": {"image": "ann:secret@registry.example/web"}}}`, "the value is not a valid image name"},
		{App, `{"container": {"docker": {"image": "Registry:5000/shop/web:V1@sha256:` + strings.Repeat("a", 64) + `"}}}`, ""},
		{App, `{"env": {"image": "A B"}, "labels": {"image": "A B"}}`, ""},
		{Group, `{"apps": [{"container": {"docker": {"image": "shop/Web"}}}]}`, "in lower case"},
		{Pod, pod("serve", `, "image": {"kind": "DOCKER", "id": "web:{{tag}}"}`, ""), "not a valid image name"},
		{Job, `{"run": {"docker": {"image": "web:feature/a"}}}`, "not a valid image name"},
		{Job, `{"run": {"ucr": {"image": {"id": "https://registry.example/web"}}}}`, "not a valid image name"},
		{ChronosJob, `{"container": {"image": "web 1"}}`, "not a valid image name"},
		{Pod, `{"containers": [{"cmd": "serve"}]}`, `did you mean "exec.command.shell"?`},
	} {
		var got []string
		mistakes := findMistakes(t, test.kind, test.text)
		for _, w := range mistakes.Warnings {
			got = append(got, w.Message)
		}
		for _, v := range mistakes.Values {
			got = append(got, v.Message+"; "+v.Remedy)
		}

		if test.want == "" && len(got) > 0 {
			t.Errorf("FindMistakes(%s) = %v, want no warnings", test.text, got)
		}
		if test.want != "" && (len(got) != 1 || !strings.Contains(got[0], test.want)) {
			t.Errorf("FindMistakes(%s) = %v, want one warning with %q", test.text, got, test.want)
		}
	}
}

func TestExplainShowsStructureOfPodFields(t *testing.T) {
	for _, test := range []struct{ text, apiPath, want string }{
		{`{"scaling": {"instances": 2}}`, "/scaling", `add "kind": "fixed"`},
		{`{"scaling": 2}`, "/scaling", `{"kind": "fixed", "instances": 2}`},
		{`{"containers": [{"exec": {"command": "a"}}]}`, "/containers(0)/exec/command/argv", `such as {"shell": `},
		{`{"containers": [{"exec": "a"}]}`, "/containers(0)/exec", `such as {"command": {"shell": `},
	} {
		got := findMistakes(t, Pod, test.text).Explain([]core.Detail{{Path: test.apiPath, Errors: []string{"wrong"}}})
		if len(got) != 1 || !strings.Contains(got[0].Errors[0], test.want) {
			t.Errorf("Explain() for %s = %v, want one error with %s", test.text, got, test.want)
		}
	}
}
