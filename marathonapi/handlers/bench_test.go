package handlers

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"stadion/core"
)

// sink is a ResponseWriter that counts and discards bytes.
type sink struct {
	h http.Header
	n int
}

func (s *sink) Header() http.Header         { return s.h }
func (s *sink) WriteHeader(int)             {}
func (s *sink) Write(b []byte) (int, error) { s.n += len(b); return len(b), nil }

// BenchmarkList measures GET /v2/apps with 5,000 apps of 10 tasks over a real connection, and compares it with a plain
// handler that writes the same bytes.
func BenchmarkList(b *testing.B) {
	s, _ := staticServer(populatedState(5000, 10))
	for _, path := range []string{"/v2/apps", "/v2/apps?embed=apps.tasks", "/v2/tasks",
		"/v2/groups?embed=group.groups&embed=group.apps"} {
		body := get(s, "GET", path).Body.Bytes()
		plain := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", typeJSON)
			if _, err := w.Write(body); err != nil {
				b.Error(err)
			}
		})
		for _, side := range []struct {
			name string
			h    http.Handler
		}{{"server", s.Handler()}, {"plain", plain}} {
			b.Run(fmt.Sprintf("%s/%s", path[len("/v2/"):], side.name), func(b *testing.B) {
				web := httptest.NewServer(side.h)
				defer web.Close()
				b.SetBytes(int64(len(body)))
				b.ReportAllocs()
				for b.Loop() {
					req, err := http.NewRequest("GET", web.URL+path, nil)
					if err != nil {
						b.Fatal(err)
					}
					req.Header.Set("Accept-Encoding", "identity")
					res, err := http.DefaultClient.Do(req)
					if err != nil {
						b.Fatal(err)
					}
					n, err := discard(res)
					if err != nil || n != len(body) {
						b.Fatalf("%d bytes, want %d: %v", n, len(body), err)
					}
				}
			})
		}
	}
}

// BenchmarkUnchanged measures a conditional GET of an unchanged list.
func BenchmarkUnchanged(b *testing.B) {
	s, _ := staticServer(populatedState(5000, 10))
	req := httptest.NewRequest("GET", "/v2/apps?embed=apps.tasks", nil)
	req.Header.Set("If-None-Match", `W/"3-17"`)
	b.ReportAllocs()
	for b.Loop() {
		w := &sink{h: http.Header{}}
		s.Handler().ServeHTTP(w, req)
		if w.n != 0 {
			b.Fatal("a body was sent")
		}
	}
}

func discard(res *http.Response) (n int, err error) {
	defer res.Body.Close()
	buf := make([]byte, 256<<10)
	for {
		k, err := res.Body.Read(buf)
		n += k
		if err != nil {
			if err.Error() == "EOF" {
				return n, nil
			}
			return n, err
		}
	}
}

// BenchmarkChangingList is like BenchmarkList, but one task changes between requests and no connection is used.
func BenchmarkChangingList(b *testing.B) {
	st := populatedState(5000, 10)
	s, loop := staticServer(st)
	for _, path := range []string{"/v2/apps", "/v2/apps?embed=apps.tasks", "/v2/tasks", "/v2/apps/group-1/app-1"} {
		req := httptest.NewRequest("GET", path, nil)
		b.Run(path[len("/v2/"):], func(b *testing.B) {
			b.ReportAllocs()
			for n := uint64(100); b.Loop(); n++ {
				for i := range st.InstancesOf("/group-1/app-1") {
					moved := i.Clone()
					moved.Since++
					st.PutInstance(moved)
					break
				}
				loop.snap = st.Snapshot(n, 3, start)
				w := &sink{h: http.Header{}}
				if s.Handler().ServeHTTP(w, req); w.n < 100 {
					b.Fatal("the response is shorter than 100 bytes")
				}
			}
		})
	}
}

// BenchmarkPages renders UI pages for 10,000 apps of 10 instances, first all healthy and then all unreachable (U-04).
func BenchmarkPages(b *testing.B) {
	for _, connected := range []bool{true, false} {
		st := populatedState(10000, 10)
		for spec := range st.SpecsBelow(core.Root) { // Most apps of an old cluster have failed at some time.
			st.AddEndedInstance(&core.EndedInstance{Spec: spec.SpecID(), Tasks: []core.TaskID{"old"}, EndedAt: 1, Failures: 1})
		}
		st.SetConnection(core.Mesos, connected, "", "")
		s, _ := staticServer(st)
		for _, path := range []string{"apps", "apps/group-1", "apps?q=app&sort=mem", "apps?q=host:x", "apps/ap-1",
			"apps?q=https://shop.example/", "apps/group-1/app-1", "cluster", "diff?a=/&b=/"} {
			b.Run(fmt.Sprintf("connected=%v/%s", connected, path), func(b *testing.B) {
				size := 0
				for b.Loop() {
					size = get(s, "GET", "/ui/"+path).Body.Len()
				}
				b.ReportMetric(float64(size)/1000, "kB")
			})
		}
	}
}
