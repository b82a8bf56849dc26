package specdiff

import (
	"strings"
	"testing"
)

func TestListsAreComparedByElement(t *testing.T) {
	const data, file, edited = `{"containerPath":"d"}`, `{"containerPath":"f","content":"1"}`, `{"containerPath":"f","content":"2"}`
	for _, c := range []struct{ from, to, want string }{
		{data + "," + file, file, "v[0].containerPath:d>"},
		{file, data + "," + file, "v[0].containerPath:>d"},
		{data + "," + file, edited, "v[0].content:1>2 v[0].containerPath:d>"},
		{`[1],[2],[3]`, `[3],[4]`, "v[1]:>[4] v[0]:[1]> v[1]:[2]>"},
		{`[1],[2],[3]`, `[1],[4],[3]`, "v[1]:[2]>[4]"},
		{`[1],[2]`, `[2],[1]`, "v[0]:[1]>[2] v[1]:[2]>[1]"},
		{`[1],[1]`, `[1]`, "v[1]:[1]>"},
		{`{"name":"a"},{"name":"b","w":[[1],[2]]}`, `{"name":"b","w":[[2]]}`, "v[0].name:a> v[1].w[0]:[1]>"},
	} {
		var changes []string
		for _, f := range DiffFields([]byte(`{"v":[`+c.from+`]}`), []byte(`{"v":[`+c.to+`]}`)) {
			changes = append(changes, f.Name+":"+f.From+">"+f.To)
		}
		if got := strings.Join(changes, " "); got != c.want {
			t.Errorf("DiffFields(%s, %s) = %s, want %s", c.from, c.to, got, c.want)
		}
	}
}
