package nameserver

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// describeIndex returns the addresses and tasks of every name.
func describeIndex(x *index) []any {
	names := map[string][]string{}
	for suffix, tasks := range x.tasks {
		for _, task := range tasks {
			names[suffix] = append(names[suffix], fmt.Sprint(task.names(), task.addrs))
		}
		slices.Sort(names[suffix])
	}

	for name, owners := range x.owners {
		for _, id := range owners {
			n := x.apps[id].listed
			described := fmt.Sprint(*n.addrs())
			for _, task := range n.tasks {
				described += fmt.Sprint(task.names(), task.ports)
			}
			names[name] = append(names[name], described)
		}
		slices.Sort(names[name])
	}
	return []any{names, x.parents, x.vips, len(x.apps), x.takeSnapshot().listTasks()}
}

// T-01: After any sequence of tables, the index equals one that has received only the last table.
func TestIncrementalUpdateEqualsRebuild(t *testing.T) {
	ids := []core.PathID{"/a/b", "/b-a", "/a/c", "/d"} // The first two share a name.
	random := rand.New(rand.NewPCG(1, 2))

	for _, inCluster := range []bool{false, true} {
		builder := routing.NewBuilder(routing.Options{VIPNetwork: netip.MustParsePrefix("11.0.0.0/8")})
		x := newIndex("mesos.", inCluster)
		for step := range 1000 {
			n := random.IntN(len(ids))
			task := routing.TaskState{ID: fmt.Sprint(random.IntN(3)), AgentID: "S1", Host: fmt.Sprint("10.0.0.", random.IntN(3)),
				HostPorts: []int{1 + random.IntN(2)}, State: core.TaskRunning, IsReady: true, IsStopping: random.IntN(3) == 0}

			switch tasks, choice := builder.EditTasks(ids[n]), random.IntN(20); {
			case tasks == nil || choice == 0:
				labels := map[string]string{"VIP_0": fmt.Sprintf("/db%d:1", random.IntN(2))}
				port := routing.PortDefinition{TCP: true, HasHostPort: true, Labels: labels}
				builder.SetApp(&routing.AppState{ID: ids[n], Instances: 1, ClusterIPs: parseAddrs(fmt.Sprint("10.9.0.", n)),
					Definition: &routing.Definition{Ports: []routing.PortDefinition{port}}})
			case choice == 1:
				builder.RemoveApp(ids[n])
			case choice < 10:
				tasks.Remove(task.ID)
			default:
				tasks.Put(task)
			}

			table := builder.Build()
			rebuilt := newIndex("mesos.", inCluster)
			rebuilt.update(table)
			x.update(table)
			if got, want := describeIndex(x), describeIndex(rebuilt); !reflect.DeepEqual(got, want) {
				t.Fatalf("step %d with inCluster = %v: the index has\n%v, want\n%v", step, inCluster, got, want)
			}
		}
	}
}
