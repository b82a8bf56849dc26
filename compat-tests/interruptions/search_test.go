package interruptions

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/compat-tests/harness"
)

var (
	selection = flag.String("interruptions.points", "",
		`regular expression that selects points by OPERATION/POINT, such as "." for all (default: a sample)`)
	olderBinary = flag.String("interruptions.from", "", "absolute path of the build of the previous release")
	maxClusters = flag.Int("interruptions.clusters", 3, "number of clusters that run at the same time")
	patience    = flag.Duration("interruptions.patience", time.Minute, "time without a change after which a group counts as stuck")
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	// pointsPerCluster keeps a cluster within the limits of 100 tokens per user and 1,000 completed tasks in the emulator.
	pointsPerCluster = 16
	// maxConcurrentTrials limits the commands that run at the same time in one cluster.
	maxConcurrentTrials = 10
)

// search holds the score of all operations.
type search struct {
	t     *testing.T
	slots chan struct{} // has one element for each running cluster

	mu     sync.Mutex
	trials []*trial
}

// TestSearch interrupts each operation at the selected points, and prints how many of them break each rule.
func TestSearch(t *testing.T) {
	selected := regexp.MustCompile(*selection)
	s := &search{t: t, slots: make(chan struct{}, *maxClusters)}

	var all sync.WaitGroup
	for _, op := range operations {
		if op.isVariant && *selection == "" {
			continue
		}

		all.Go(func() {
			t.Run(op.name, func(t *testing.T) {
				ref := s.runReference(t, op)
				isOmitted := func(p point) bool { return !selected.MatchString(op.name + "/" + p.String()) }
				points := slices.DeleteFunc(listPoints(op, ref), isOmitted)
				if *selection == "" {
					points = samplePoints(points, ref)
				}
				s.runPoints(t, op, ref, points)
			})
		})
	}
	all.Wait()

	t.Log("\n" + s.formatScore())
}

// withCluster runs a subtest with a new cluster, as soon as another cluster may run.
func (s *search) withCluster(t *testing.T, name string, run func(t *testing.T, c *cluster)) bool {
	s.slots <- struct{}{}
	defer func() { <-s.slots }()
	return t.Run(name, func(t *testing.T) { run(t, startCluster(t, harness.Binary(t), "--simulated")) })
}

// runReference runs an operation without an interruption. The test stops if that run has the wrong result.
func (s *search) runReference(t *testing.T, op operation) (ref reference) {
	hasPassed := s.withCluster(t, "uninterrupted", func(t *testing.T, c *cluster) {
		tr := &trial{operation: op, cluster: c, isReached: true}
		tr.prepare(t)
		tr.checkPreview(t)

		// Failpoints count from the start of the server.
		c.node.Process().Kill()
		start := c.readProgress(t)
		c.replaceServer(t, harness.Binary(t))
		tr.run(t)
		end := c.readProgress(t)
		ref.progress = progress{end.batches - start.batches, end.transactions - start.transactions}

		tr.judge(t)
		if tr.command.code != op.exitCode || !tr.isComplete() {
			t.Fatalf("want exit code %d and the result %s\n%s", op.exitCode, op.result, tr.describe())
		}
		s.add(tr)

		ref.isWrite = map[string]bool{}
		for _, record := range tr.readOwnAuditLog() {
			ref.isWrite[routeOf(record.Method, record.Path, false)] = true
		}
		for _, e := range tr.proxy.log() {
			ref.requests = append(ref.requests, e.request)
		}
		t.Logf("%d batches in %d transactions; requests: %s", ref.batches, ref.transactions, tr.proxy)
	})

	if !hasPassed {
		t.FailNow()
	}
	return ref
}

// runPoints distributes the points over clusters.
func (s *search) runPoints(t *testing.T, op operation, ref reference, points []point) {
	if *olderBinary == "" && slices.ContainsFunc(points, func(p point) bool { return p.hasOlderTerm }) {
		t.Fatal("the selected points need an older build; pass it with -interruptions.from")
	}

	var all sync.WaitGroup
	for n, chunk := range slices.Collect(slices.Chunk(points, pointsPerCluster)) {
		all.Go(func() {
			s.withCluster(t, fmt.Sprint("cluster-", n+1), func(t *testing.T, c *cluster) {
				var trials []*trial
				for _, p := range chunk {
					trials = append(trials, &trial{operation: op, point: p, ref: ref, cluster: c})
				}
				s.runTrials(t, c, trials)
			})
		})
	}
	all.Wait()
}

func (s *search) runTrials(t *testing.T, c *cluster, trials []*trial) {
	var shared, exclusive []*trial
	for _, tr := range trials {
		if tr.point.restartsServer() {
			exclusive = append(exclusive, tr)
		} else {
			shared = append(shared, tr)
		}
	}

	runStep(t, "prepare", trials, maxConcurrentTrials, (*trial).prepare)
	runStep(t, "run", shared, maxConcurrentTrials, (*trial).run)
	runStep(t, "run", exclusive, 1, (*trial).run)

	// The last failpoint may still be armed.
	if len(exclusive) > 0 && exclusive[len(exclusive)-1].awaitsCrash() {
		c.replaceServer(t, harness.Binary(t))
	}

	time.Sleep(quietTime)
	for _, tr := range trials {
		tr.judge(t)
		s.add(tr)
	}
}

// runStep runs a step of each trial as a subtest, at most limit at a time. The test stops if one of them could not be carried out.
func runStep(t *testing.T, name string, trials []*trial, limit int, step func(*trial, *testing.T)) {
	var all errgroup.Group
	all.SetLimit(limit)
	for _, tr := range trials {
		all.Go(func() error {
			if t.Failed() || !t.Run(name+"/"+tr.point.String(), func(t *testing.T) { step(tr, t) }) {
				return fmt.Errorf("cannot %s the point %s", name, tr.point)
			}
			return nil
		})
	}
	harness.NoError(t, all.Wait())
}

func (s *search) add(tr *trial) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trials = append(s.trials, tr)

	// A cluster whose own test fails would print the log of every server that it has had.
	if len(tr.violations) > 0 {
		s.t.Errorf("%s/%s\n%s", tr.name, tr.point, tr.describe())
	}
}

// formatScore returns one line for each operation. A point is not reached if its run has had fewer polls or batches than the
// uninterrupted one.
func (s *search) formatScore() string {
	var lines []string
	for _, op := range operations {
		var total, unreached, failed int
		byRule := map[string]int{}
		for _, tr := range s.trials {
			if tr.name != op.name {
				continue
			}

			total++
			if !tr.isReached {
				unreached++
			}
			if len(tr.violations) > 0 {
				failed++
			}
			for _, v := range tr.violations {
				byRule[v.rule]++
			}
		}

		line := fmt.Sprintf("%s: %d of %d points fail, %d were not reached", op.name, failed, total, unreached)
		for _, rule := range slices.Sorted(maps.Keys(byRule)) {
			line += fmt.Sprintf("; %s %d", rule, byRule[rule])
		}
		if total > 0 {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}
