package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"stadion/cmd/stadion/server"
	"stadion/core/textfile"
	"stadion/offers/minimesos"
)

// callStatsPath is the endpoint that returns the number of calls received since POST /record_calls.
const callStatsPath = "/call_stats"

// faults lists the faults that tests can inject into the Mesos emulator with POST /<name>?parameter=value. They are
// served on --faults_port, which listens only on loopback.
var faults = map[string]func(*minimesos.Cluster, url.Values) error{
	"lose_agent":   func(c *minimesos.Cluster, q url.Values) error { return requireAgent(c.DisconnectAgent(q.Get("host"))) },
	"return_agent": func(c *minimesos.Cluster, q url.Values) error { return requireAgent(c.ReconnectAgent(q.Get("host"))) },
	"expire_agent": func(c *minimesos.Cluster, q url.Values) error { return requireAgent(c.ExpireAgent(q.Get("host"))) },
	"unregister_agent": func(c *minimesos.Cluster, q url.Values) error {
		return requireAgent(c.UnregisterAgent(q.Get("host")))
	},
	"stop_agent":    func(c *minimesos.Cluster, q url.Values) error { return c.StopAgent(q.Get("host")) },
	"start_agent":   func(c *minimesos.Cluster, q url.Values) error { return c.StartAgent(q.Get("host")) },
	"restart_agent": func(c *minimesos.Cluster, q url.Values) error { return c.RestartAgent(q.Get("host")) },
	"gone_agent": func(c *minimesos.Cluster, q url.Values) error {
		return requireAgent(c.MarkAgentGone(q.Get("host")))
	},
	"restart_master": func(c *minimesos.Cluster, q url.Values) error {
		return c.RestartMaster(time.Duration(intParam(q, "ms")) * time.Millisecond)
	},
	"kill_master":  func(c *minimesos.Cluster, _ url.Values) error { return c.KillMaster() },
	"start_master": func(c *minimesos.Cluster, _ url.Values) error { return c.StartMaster() },
	"slow_recovery": func(c *minimesos.Cluster, q url.Values) error {
		c.SlowRecovery(time.Duration(intParam(q, "ms")) * time.Millisecond)
		return nil
	},
	"cut_streams": func(c *minimesos.Cluster, q url.Values) error {
		c.AbortStreams(q.Get("inside") != "")
		return nil
	},
	"delay_updates": func(c *minimesos.Cluster, q url.Values) error {
		c.DelayUpdates(intParam(q, "n"), time.Duration(intParam(q, "ms"))*time.Millisecond)
		return nil
	},
	"drop_updates": func(c *minimesos.Cluster, q url.Values) error {
		c.DropUpdates(intParam(q, "n"))
		return nil
	},
	"duplicate_updates": func(c *minimesos.Cluster, q url.Values) error {
		c.DuplicateUpdates(intParam(q, "n"), max(intParam(q, "times"), 1))
		return nil
	},
	"refuse_calls": func(c *minimesos.Cluster, q url.Values) error {
		c.RejectCalls(intParam(q, "n"), intParam(q, "status"))
		return nil
	},
	"ignore_filters": func(c *minimesos.Cluster, q url.Values) error {
		c.IgnoreFilters(q.Get("off") == "")
		return nil
	},
	"rescind_accepted": func(c *minimesos.Cluster, q url.Values) error {
		c.RescindAccepted(intParam(q, "n"))
		return nil
	},
	"rescind_new": func(c *minimesos.Cluster, q url.Values) error {
		c.RescindNew(intParam(q, "n"), intParam(q, "step"))
		return nil
	},
	"record_calls": func(c *minimesos.Cluster, _ url.Values) error {
		c.RecordCalls()
		return nil
	},
	"replay_updates": func(c *minimesos.Cluster, q url.Values) error {
		return requireUpdates(c.ReplayUpdates(intParam(q, "times"), uint64(intParam(q, "seed"))))
	},
	"send_unknown_update": func(c *minimesos.Cluster, q url.Values) error {
		return requireAgent(c.SendUnknownUpdate(q.Get("host"), q.Get("task"), q.Get("state")))
	},
	"start_foreign_task": func(c *minimesos.Cluster, q url.Values) error {
		return requireAgent(c.StartForeignTask(q.Get("host"), q.Get("task")))
	},
	"set_usage": setUsage,
	"report_health": func(c *minimesos.Cluster, q url.Values) error {
		return requireUpdates(c.ReportHealth(q.Get("healthy") == "true", intParam(q, "times")))
	},
}

// setUsage sets the CPU usage in cores and the memory usage in MiB that simulated tasks report. It applies to the tasks
// that match the "prefix" parameter. If the "cpus" and "mem" parameters are both missing, it removes the setting for
// that prefix.
func setUsage(c *minimesos.Cluster, q url.Values) error {
	if !q.Has("cpus") && !q.Has("mem") {
		c.SetUsage(q.Get("prefix"), nil)
		return nil
	}

	cpus, cpusErr := strconv.ParseFloat(q.Get("cpus"), 64)
	mem, memErr := strconv.ParseFloat(q.Get("mem"), 64)
	if cpusErr != nil || memErr != nil {
		return fmt.Errorf("cpus and mem must both be numbers")
	}

	c.SetUsage(q.Get("prefix"), &minimesos.TaskUsage{CPUs: cpus, Mem: mem})
	return nil
}

func intParam(q url.Values, name string) int {
	n, _ := strconv.Atoi(q.Get(name))
	return n
}

func requireAgent(ok bool) error {
	if !ok {
		return fmt.Errorf("the agent does not exist or is not in the required state")
	}
	return nil
}

func requireUpdates(n int) error {
	if n == 0 {
		return fmt.Errorf("there were no updates to send")
	}
	return nil
}

// serveFaults serves the fault injection API on a loopback port. It returns the address and a function that stops the
// server.
func serveFaults(port int, c *minimesos.Cluster) (string, func(), error) {
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return "", nil, server.Errorf(server.ExitBind, "cannot listen on --faults_port %d: %w", port, err)
	}

	s := &http.Server{ReadHeaderTimeout: 5 * time.Second, Handler: minimesos.RejectBrowserRequests(faultHandler(c))}
	go func() { _ = s.Serve(l) }()
	return l.Addr().String(), func() { _ = s.Close() }, nil
}

// faultHandler returns the handler of the fault injection API.
func faultHandler(c *minimesos.Cluster) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fault := faults[strings.Trim(r.URL.Path, "/")]
		switch {
		case r.URL.Path == callStatsPath && r.Method == http.MethodGet:
			_ = json.NewEncoder(w).Encode(c.CallStats())
		case fault == nil:
			http.Error(w, "unknown fault", http.StatusNotFound)
		case r.Method != http.MethodPost:
			http.Error(w, "use POST", http.StatusMethodNotAllowed)
		default:
			if err := fault(c, r.URL.Query()); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
			}
		}
	}
}

// ReadCredentials reads lines of "principal secret", as the Mesos master's --credentials does.
func ReadCredentials(file string) (map[string]string, error) {
	if file == "" {
		return nil, nil
	}

	secrets := make(map[string]string)
	err := textfile.EachLine(file, func(line string) error {
		fields := strings.Fields(line)
		if len(fields) != 2 {
			return errors.New(`the line must have the form "principal secret"`)
		}
		secrets[fields[0]] = fields[1]
		return nil
	})
	if err != nil {
		return nil, server.Errorf(server.ExitFlag, "--credentials: %w", err)
	}

	// Without any credentials, the master would accept every framework.
	if len(secrets) == 0 {
		return nil, server.Errorf(server.ExitFlag, "--credentials: %s has no line of the form \"principal secret\"", file)
	}
	return secrets, nil
}
