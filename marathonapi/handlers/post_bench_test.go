package handlers

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
)

// BenchmarkPost measures the cost of one app POST, excluding the network and the store.
func BenchmarkPost(b *testing.B) {
	for _, apps := range []int{10, 1000} {
		b.Run(fmt.Sprintf("apps=%d", apps), func(b *testing.B) {
			mc := machine.DefaultConfig()
			publisher := &latePublisher{}
			l := loop.New(loop.Config{Machine: machine.New(mc, state.New()), Store: memoryStore{},
				Publisher: publisher, Term: 7, Seed: 1, MaxRows: mc.MaxRows})
			s := New(Config{HostPort: "127.0.0.1:8080", Plan: mc.Plan, Version: "1.11.24"},
				Deps{Loop: l, Leadership: alwaysLeader{make(chan string, 1)}})
			publisher.s = s
			ctx, stop := context.WithCancel(b.Context())
			ended := make(chan error, 1)
			go func() { ended <- l.Run(ctx) }()
			defer func() { s.Close(); stop(); <-ended }()
			nowhere := zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(zapcore.EncoderConfig{}),
				zapcore.AddSync(discardWriter{}), zap.InfoLevel))
			guard := &auth.Guard{Next: s.Handler(), Authenticator: func() auth.Authenticator {
				return nil
			}, Rules: func() *auth.Rules { return nil }, Audit: nowhere, IsLeader: func() bool { return true }}
			n := 0
			post := func() {
				n++
				req := httptest.NewRequest(http.MethodPost, "/v2/apps", strings.NewReader(fmt.Sprintf(
					`{"id":"/extra/p-%d","cmd":"sleep 1000","cpus":0.1,"mem":32,"instances":0,"portDefinitions":[]}`,
					n)))
				req.Header.Set("Content-Type", "application/json")
				w := httptest.NewRecorder()
				guard.ServeHTTP(w, req)
				if w.Code != http.StatusCreated {
					b.Fatalf("status %d: %s", w.Code, w.Body)
				}
			}
			for n < apps {
				post()
			}
			b.ReportAllocs()
			for b.Loop() {
				post()
			}
		})
	}
}

type discardWriter struct{}

func (discardWriter) Write(p []byte) (int, error) { return len(p), nil }
