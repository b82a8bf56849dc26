package metrics

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"stadion/core/outbound"
)

const (
	maxDatagram   = 1400 // in bytes; below the usual MTU
	reportTimeout = 5 * time.Second
)

var datadogClient = &http.Client{Transport: &outbound.Transport{Next: http.DefaultTransport}}

// Target is a destination for metrics: StatsD or DataDog over UDP, or DataDog's HTTP API.
type Target struct {
	Address  string // host:port for UDP
	APIURL   string // DataDog's series endpoint; empty for UDP
	APIKey   string // never logged
	Interval time.Duration
}

// Report sends all metrics to t at every interval until ctx is canceled. As in Marathon, counters are sent as gauges.
// After a failure, it tries again at the next interval. It calls onFailure when a send fails, and not again until a
// send has succeeded.
func (r *Registry) Report(ctx context.Context, t Target, onFailure func(error)) {
	isFailing := false
	tick := time.NewTicker(t.Interval)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			send := r.sendUDP
			if t.APIURL != "" {
				send = r.sendAPI
			}
			err := send(ctx, t)
			if err != nil && !isFailing && ctx.Err() == nil {
				onFailure(err)
			}
			isFailing = err != nil
		}
	}
}

// eachValue calls emit with the name and the value of every series to report.
func (r *Registry) eachValue(emit func(name string, v float64)) {
	for i, row := range r.rows {
		r.entries[i].report(r.prefix+"."+row.Name, emit)
	}
}

// sendUDP sends lines of the form name:value|g, packing several into each datagram.
func (r *Registry) sendUDP(_ context.Context, t Target) error {
	c, err := net.DialTimeout("udp", t.Address, reportTimeout)
	if err != nil {
		return fmt.Errorf("send metrics to %s: %w", t.Address, err)
	}
	defer c.Close()

	var b bytes.Buffer
	flush := func() {
		if b.Len() > 0 && err == nil {
			_, err = c.Write(b.Bytes())
		}
		b.Reset()
	}

	r.eachValue(func(name string, v float64) {
		line := name + ":" + strconv.FormatFloat(v, 'g', -1, 64) + "|g\n"
		if b.Len()+len(line) > maxDatagram {
			flush()
		}
		b.WriteString(line)
	})
	flush()

	if err != nil {
		return fmt.Errorf("send metrics to %s: %w", t.Address, err)
	}
	return nil
}

// sendAPI posts one series document to DataDog.
func (r *Registry) sendAPI(ctx context.Context, t Target) error {
	type series struct {
		Metric string       `json:"metric"`
		Points [][2]float64 `json:"points"`
		Type   string       `json:"type"`
	}

	var all []series
	now := float64(time.Now().Unix())
	r.eachValue(func(name string, v float64) {
		all = append(all, series{Metric: name, Points: [][2]float64{{now, v}}, Type: "gauge"})
	})
	body, err := json.Marshal(map[string]any{"series": all})
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.APIURL, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("send metrics: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("DD-API-KEY", t.APIKey)

	res, err := datadogClient.Do(req)
	if err != nil {
		return fmt.Errorf("send metrics: %w", err)
	}
	defer res.Body.Close()
	if res.StatusCode >= 300 {
		return fmt.Errorf("send metrics: %s", res.Status)
	}
	return nil
}
