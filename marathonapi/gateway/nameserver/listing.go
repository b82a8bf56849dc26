package nameserver

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/miekg/dns"
)

// snapshot is a point-in-time view of the zone "mesos".
type snapshot struct {
	framework string
	serial    uint32
	apps      []*appRecords
	domains   []domain
	hosts     map[string][]netip.Addr
}

// takeSnapshot returns nil if there is no routing table yet.
func (x *index) takeSnapshot() *snapshot {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.table == nil {
		return nil
	}

	state := &snapshot{
		framework: x.table.Cluster.Framework,
		serial:    x.serial,
		domains:   x.domains[:2],
		hosts:     maps.Clone(x.hosts),
	}
	state.hosts[x.zone.nameserver()] = x.ownAddrs
	for _, app := range x.table.Apps {
		state.apps = append(state.apps, x.apps[app.ID])
	}
	return state
}

type listedRecord struct {
	Name string `json:"name"`
	Host string `json:"host"` // an IP address, or TARGET:PORT for an SRV record
	Type string `json:"rtype"`
}

type listedTask struct {
	Name    string         `json:"name"`
	ID      string         `json:"id"`
	Records []listedRecord `json:"records"`
}

// listTasks returns all tasks with their records. A record shared by several tasks is listed only under the first of
// those tasks.
func (s *snapshot) listTasks() []listedTask {
	tasks := []listedTask{}
	seen := map[listedRecord]bool{}
	for _, app := range s.apps {
		isListed := map[*taskRecords]bool{}
		for _, task := range app.listed.tasks {
			isListed[task] = true
		}

		for _, task := range app.tasks {
			var appNames []string
			if isListed[task] {
				appNames = app.names
			}

			listed := listedTask{Name: app.app.ID.Hostname(), ID: task.id, Records: []listedRecord{}}
			for _, d := range s.domains {
				for _, record := range listRecords(task, appNames, d) {
					if !seen[record] {
						seen[record] = true
						listed.Records = append(listed.Records, record)
					}
				}
			}
			tasks = append(tasks, listed)
		}
	}
	return tasks
}

// listRecords returns the records in domain d that point to a task. The result has records for the task's own names and
// for appNames.
func listRecords(task *taskRecords, appNames []string, d domain) []listedRecord {
	var records []listedRecord
	for _, name := range slices.Concat(appNames, task.names()) {
		records = append(records, listAddrs(name+"."+d.name, task.addrs[d.kind])...)
	}

	for _, port := range append([]string{""}, task.portNames...) {
		for _, protocol := range []string{"._tcp.", "._udp."} {
			for _, e := range task.appendEndpoints(nil, serviceName{port: port, udp: protocol == "._udp."}, d.kind) {
				target := task.targetName() + "." + d.name + ":" + strconv.Itoa(int(e.port))
				for _, appName := range appNames {
					name := addUnderscore(appName) + protocol + d.name
					if port != "" {
						name = port + "." + name
					}
					records = append(records, listedRecord{name, target, "SRV"})
				}
			}
		}
	}
	return records
}

func listAddrs(name string, addrs []netip.Addr) []listedRecord {
	var records []listedRecord
	for _, addr := range addrs {
		records = append(records, listedRecord{name, addr.String(), dns.TypeToString[addressType(addr)]})
	}
	return records
}

// buildEnumeration returns the response of /v1/enumerate.
func buildEnumeration(state *snapshot) any {
	return map[string]any{"frameworks": []any{map[string]any{"name": state.framework, "tasks": state.listTasks()}}}
}

// buildZoneTransfer returns the response of /v1/axfr.
func (s *Server) buildZoneTransfer(state *snapshot) any {
	sets := map[string]map[string][]string{"As": {}, "AAAAs": {}, "SRVs": {}}
	add := func(records []listedRecord) {
		for _, record := range records {
			set := sets[record.Type+"s"]
			set[record.Name] = append(set[record.Name], record.Host)
		}
	}

	for name, addrs := range state.hosts {
		add(listAddrs(name, addrs))
	}
	for _, task := range state.listTasks() {
		add(task.Records)
	}

	return map[string]any{"TTL": s.ttl, "Serial": state.serial, "RefreshSeconds": s.ttl, "Mname": s.index.zone.nameserver(),
		"Rname": s.index.zone.mailbox(), "Domain": s.index.zone.domain(), "Records": sets}
}
