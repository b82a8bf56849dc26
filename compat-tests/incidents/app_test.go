package incidents

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"stadion/cmd/stadion/incidents"
)

// scriptVariable names the file with the incidents.Script of a task. If it is set, the test binary is that task.
const scriptVariable = "INCIDENT_SCRIPT"

// runApp serves requests as the script says. It does not return.
func runApp(file string) {
	task := incidents.Task{ID: os.Getenv("MESOS_TASK_ID"), Host: os.Getenv("HOST"), Release: os.Getenv(incidents.ReleaseVariable),
		StartedAt: time.Now()}

	go func() {
		for range time.Tick(2 * time.Second) {
			if readScript(file).IsCrashDue(task) {
				log.Print(incidents.CrashLine)
				os.Exit(2)
			}
		}
	}()

	var hasFailed atomic.Bool
	serve := func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			http.Error(w, "invalid body", http.StatusBadRequest)
			return
		}

		response := readScript(file).Respond(task, r.URL.Path, rand.Float64(), hasFailed.Load())
		if response.Status >= http.StatusInternalServerError {
			hasFailed.Store(true)
		}
		if response.RetryAfter > 0 {
			w.Header().Set("Retry-After", fmt.Sprint(response.RetryAfter.Seconds()))
		}

		select {
		case <-time.After(response.Latency):
			w.WriteHeader(response.Status)
		case <-r.Context().Done():
		}
	}
	log.Fatal(http.ListenAndServe(net.JoinHostPort(task.Host, os.Getenv("PORT0")), http.HandlerFunc(serve)))
}

func readScript(file string) *incidents.Script {
	var script incidents.Script
	data, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	if err := json.Unmarshal(data, &script); err != nil {
		log.Fatal(err)
	}
	return &script
}
