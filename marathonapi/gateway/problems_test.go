package gateway

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

func TestProblemsAreLoggedOnceAndNewSitesGetTime(t *testing.T) {
	var log strings.Builder
	encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{})
	tracker := problemTracker{log: zap.New(zapcore.NewCore(encoder, zapcore.AddSync(&log), zap.WarnLevel))}
	found := []routing.Problem{{App: "/shop", Message: "uncovered", Impact: routing.LacksCertificate}, {Message: "unused port"}}

	start := time.Now()
	for _, after := range []time.Duration{0, time.Minute, firstCertificateTime} {
		hasChanged := tracker.update(found, start.Add(after))
		want := types.GatewayProblem{App: "/shop", Message: "uncovered", IsOutage: true, IsExpected: after < firstCertificateTime}
		if got := tracker.report(); len(got) != 1 || got[0] != want || hasChanged == (after == time.Minute) {
			t.Errorf("after %s: report() = %+v, changed: %t; want %+v", after, got, hasChanged, want)
		}
	}
	if strings.Count(log.String(), "\n") != 1 {
		t.Errorf("log = %q, want one line", log.String())
	}
}

func TestReportedProblemsAreLimited(t *testing.T) {
	var found []routing.Problem
	for n := range types.MaxGatewayProblems + 10 {
		found = append(found, routing.Problem{Message: strconv.Itoa(n) + strings.Repeat("x", 1000), Impact: routing.NeedsOperator})
	}

	tracker := problemTracker{log: zap.NewNop()}
	tracker.update(found, time.Now())
	got := tracker.report()
	if len(got) != types.MaxGatewayProblems || len(got[0].Message) > 500 || !strings.HasPrefix(got[len(got)-1].Message, "11 further") {
		t.Errorf("report() has %d problems from %q to %q", len(got), got[0].Message, got[len(got)-1].Message)
	}
}
