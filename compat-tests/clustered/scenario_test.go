package clustered

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func TestInDev(t *testing.T)        { runScenarios(t, startDev) }
func TestOnMesos(t *testing.T)      { runScenarios(t, startMesos) }
func TestOnKubernetes(t *testing.T) { runScenarios(t, startKubernetes) }

func runScenarios(t *testing.T, start func(*testing.T, program) engine) {
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			e := start(t, p)
			a := createApp(t, e.urls, p, "shop")
			first := a.awaitHealthy()
			if first[1].host == first[2].host || first[1].host == first[3].host || first[2].host == first[3].host {
				t.Fatalf("two members share an agent: %v", first)
			}

			l := startLoad(a)
			for _, step := range []func(*app, engine, *load){upgradeDuringFailover, releaseBrokenBuild, loseAgent} {
				l.awaitProgress()
				step(a, e, l)
			}
			l.verify()

			second := createApp(t, e.urls, p, "staging")
			for number, m := range second.awaitHealthy() {
				keys := slices.Compact(second.read(m.address)) // A repeated write adds a second message to a stream.
				if !slices.Equal(keys, []string{firstKey}) {
					t.Errorf("member %d of the second environment has %d keys, want only %s", number, len(keys), firstKey)
				}
			}
		})
	}
}

// upgradeDuringFailover deploys the new version. Stadion loses its leader once it has stopped the first member.
func upgradeDuringFailover(a *app, e engine, _ *load) {
	before := a.awaitHealthy()
	wait := a.start(0, a.deployArgs(a.newVersion, "existing", "1s")...)

	a.awaitMembers("the upgrade has stopped a member", func(running members) bool { return len(findReplaced(before, running)) > 0 })
	e.failOver()
	wait()

	for number, m := range a.awaitHealthy() {
		if old := before[number]; m.task == old.task || m.host != old.host {
			a.t.Fatalf("member %d is %v after the upgrade, want a successor of %v on the same agent", number, m, old)
		}
	}
}

// releaseBrokenBuild deploys a build that crashes after some seconds. The release must halt at the first member, and the rollback
// must leave the other members alone.
func releaseBrokenBuild(a *app, _ engine, l *load) {
	before := a.awaitHealthy()

	// The crash ends the wait, so a long one costs no time.
	a.run(1, a.deployArgs("broken", "existing", "2m")...)
	l.awaitProgress()
	a.run(0, "rollback", a.id, "--steady", "1s", "--yes")

	if replaced := findReplaced(before, a.awaitHealthy()); len(replaced) != 1 {
		a.t.Fatalf("the broken release has replaced the members %v, want exactly one", replaced)
	}
}

// loseAgent destroys the agent of a member, which then joins again with an empty volume on another agent.
func loseAgent(a *app, e engine, l *load) {
	before := a.awaitHealthy()
	victim, survivor := 1, 2
	if before[victim].host == harness.FirstNodeAddress { // This node also runs Kubernetes itself.
		victim, survivor = 2, 1
	}

	e.destroyAgent(before[victim])
	a.awaitMembers("Stadion has noticed the loss", func(running members) bool { return running[victim].task != before[victim].task })
	l.awaitProgress()

	if e.replacesLostMember {
		a.retry("the member has started on another agent", func() error {
			task, err := a.findTask(victim)
			if err == nil && (task.Host == before[victim].host || task.StartedAt == 0) {
				err = fmt.Errorf("its task is %s on %s", task.State, task.Host)
			}
			return err
		})
		l.awaitProgress()
	}
	if a.register != nil || !e.replacesLostMember {
		a.retry("the member is wiped", func() error { return wipeMember(a, victim, before[survivor].address) })
	}

	after := a.awaitHealthy()
	if replaced := findReplaced(before, after); !slices.Equal(replaced, []int{victim}) || after[victim].host == before[victim].host {
		a.t.Fatalf("the members have changed from %v to %v, want only member %d on another agent", before, after, victim)
	}
}

// wipeMember replaces a member by the steps of the manual. It fails if Stadion replaces the instance meanwhile, because the
// successor may have started too early.
func wipeMember(a *app, number int, survivor string) error {
	task, err := a.findTask(number)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(a.t.Context(), readTimeout)
	defer cancel()
	if a.register != nil {
		host := fmt.Sprintf("%d.%s-%s.marathon.l4lb.thisdcos.directory", number, a.name, a.stage)
		if err := a.register(ctx, survivor, host); err != nil {
			return err
		}
	}

	instance, _, _ := strings.Cut(string(task.ID), "._app")
	out, err := a.command(a.t.Context(), "task", "kill", instance, "--wipe", "--yes", "--wait=false").CombinedOutput()
	a.t.Logf("$ stadion task kill %s --wipe\n%s", instance, out)
	return err
}

// findReplaced returns the numbers of the members whose earlier task no longer runs.
func findReplaced(before, after members) (numbers []int) {
	for number, m := range before {
		if after[number].task != m.task {
			numbers = append(numbers, number)
		}
	}
	return numbers
}
