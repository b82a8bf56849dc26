package admin

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
)

// csvColumns holds the names of the first columns of HAProxy's statistics. They keep HAProxy's order, because some
// tools read the columns by position. Columns that have no counterpart in the gateway stay empty.
var csvColumns = strings.Split("pxname,svname,qcur,qmax,scur,smax,slim,stot,bin,bout,dreq,dresp,ereq,econ,eresp,"+
	"wretr,wredis,status,weight,act,bck,chkfail,chkdown,lastchg,downtime,qlimit,pid,iid,sid,throttle,lbtot,tracked,"+
	"type,rate,rate_lim,rate_max,check_status,check_code,check_duration,"+
	"hrsp_1xx,hrsp_2xx,hrsp_3xx,hrsp_4xx,hrsp_5xx,hrsp_other,hanafail,req_rate,req_rate_max,req_tot", ",")

// The values of the column "type".
const (
	frontendRow = iota
	backendRow
	serverRow
)

// csvFieldCleaner replaces separators and quotes with underscores, because HAProxy's CSV format has no escaping.
var csvFieldCleaner = strings.NewReplacer(",", "_", "'", "_", `"`, "_", "\n", "_")

// serveStatsCSV writes a row for each target and the rows BACKEND and FRONTEND for each backend. Autoscalers read an
// app's request rate from either of these rows, so both count the requests of all of the backend's routes.
func (s Sources) serveStatsCSV(w http.ResponseWriter) {
	// The counters would be zero, and tools would scale down busy apps or kill tasks that are serving requests.
	if s.TraefikProblems != nil {
		http.Error(w, "Statistics are not available with --traefik_provider. Use the metrics of Traefik.", http.StatusNotFound)
		return
	}

	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	out := bufio.NewWriter(w)
	defer out.Flush()

	fmt.Fprintf(out, "# %s,\n", strings.Join(csvColumns, ","))
	for _, b := range s.Proxy.Stats().Backends {
		total := b.Local
		status := routing.Down
		var active, usable, weight int64
		for i := range b.Targets {
			t := &b.Targets[i]
			writeCSVRow(out, t.Counts, map[string]any{
				"pxname": b.Backend.Name,
				"svname": t.Name,
				"type":   serverRow,
				"status": csvStatus(t),
				"act":    1,
				"bck":    0,
				"qcur":   0,
				"scur":   t.Active,
				"weight": t.Weight,
				"rate":   int64(t.RequestsPerSecond),
			})

			total.ConnectFailures += t.ConnectFailures
			active += t.Active
			if isUsable(t) {
				status = routing.Up
				usable++
				weight += int64(t.Weight)
			}
		}
		for _, version := range b.Versions {
			total.Add(version.Counts)
		}

		writeCSVRow(out, total, map[string]any{
			"pxname": b.Backend.Name,
			"svname": "BACKEND",
			"type":   backendRow,
			"status": status,
			"act":    usable,
			"bck":    0,
			"qcur":   b.Queued,
			"scur":   active,
			"weight": weight,
			"rate":   b.Arrivals,
		})
		writeCSVRow(out, total, map[string]any{
			"pxname":   b.Backend.Name,
			"svname":   "FRONTEND",
			"type":     frontendRow,
			"status":   "OPEN",
			"scur":     active + b.Queued,
			"rate":     b.Arrivals,
			"req_rate": b.Arrivals,
			"req_tot":  total.Total(),
		})
	}
}

func csvStatus(t *proxy.TargetStats) routing.TargetState {
	if t.State == routing.Up && t.InBackoff {
		return routing.Down
	}
	return t.State
}

// writeCSVRow writes one row, which consists of the given fields and the columns computed from counts. Every field is
// followed by a comma.
func writeCSVRow(out *bufio.Writer, counts proxy.Counts, fields map[string]any) {
	fields["stot"] = counts.Total()
	fields["econ"] = counts.ConnectFailures
	fields["bin"] = counts.BytesIn
	fields["bout"] = counts.BytesOut
	for class := 1; class < len(counts.ByClass); class++ {
		fields["hrsp_"+statusClasses[class]] = counts.ByClass[class]
	}

	for _, column := range csvColumns {
		if value, ok := fields[column]; ok {
			_, _ = csvFieldCleaner.WriteString(out, fmt.Sprint(value))
		}
		_ = out.WriteByte(',')
	}
	_ = out.WriteByte('\n')
}

// serveHostMap writes an HAProxy map from hosts to backends. For each host, it uses the first route without a path.
func (s Sources) serveHostMap(w http.ResponseWriter, _ *http.Request) {
	backends := map[string]*routing.Backend{}
	for _, route := range tableOf(s.Proxy.Stats()).Routes {
		if route.Host != "" && route.Path == "" && backends[route.Host] == nil {
			backends[route.Host] = route.Backend
		}
	}
	writeMap(w, backends)
}

// serveAppMap lists each value of X-Marathon-App-Id with its backend, as an HAProxy map.
func (s Sources) serveAppMap(w http.ResponseWriter, _ *http.Request) {
	table := tableOf(s.Proxy.Stats())
	backends := map[string]*routing.Backend{}
	for id := range table.ByAppID {
		backends[id] = table.FindByAppID(id)
	}
	writeMap(w, backends)
}

func writeMap(w http.ResponseWriter, backends map[string]*routing.Backend) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	for _, key := range slices.Sorted(maps.Keys(backends)) {
		fmt.Fprintln(w, key, backends[key].Name)
	}
}
