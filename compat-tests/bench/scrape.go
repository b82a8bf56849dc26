package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const minCPUTime = 600 * time.Millisecond // enough server CPU time to include garbage collections

const (
	scrapedApps = 10_000
	scrapePath  = "/metrics/prometheus?local=true"
)

// measureScrape compares the server's CPU time for a scrape with that for the list of apps. Both are compressed, as a scrape
// is for Prometheus.
func (b *bench) measureScrape() error {
	faultsAddress, err := freeAddress()
	if err != nil {
		return err
	}
	_, faultsPort, _ := strings.Cut(faultsAddress, ":")

	w, err := newClusterWith([]string{"--faults_port", faultsPort}, 100, "--max_running_deployments", "1000000", "--usage_interval", "15s")
	if err != nil {
		return err
	}
	defer w.close()

	if err := w.startMeasuredApps(&cluster{url: "http://" + faultsAddress, client: w.client}); err != nil {
		return err
	}

	scrapes, lists, err := b.compareScrapeWithList(w)
	if err != nil {
		return err
	}

	details := fmt.Sprintf("%d apps with one measured instance each; %.1f ms versus %.1f ms", scrapedApps, median(scrapes), median(lists))
	b.record("scrape-cpu", details, ratios(scrapes, lists)...)
	return nil
}

// startMeasuredApps starts the apps and waits until each has its series for CPU and memory. Simulated tasks have no usage until it is
// set through the emulator's API for faults.
func (w *cluster) startMeasuredApps(faults *cluster) error {
	if err := w.postMany("/scraped", scrapedApps, 1, clients); err != nil {
		return err
	}
	if err := w.await("all apps run", w.isIdle); err != nil {
		return err
	}
	if _, err := faults.do(http.MethodPost, "/set_usage?cpus=0.0123&mem=12.3&prefix=scraped_", nil); err != nil {
		return err
	}

	return w.await("all apps are measured", func() (bool, error) {
		time.Sleep(time.Second) // Constant scraping would delay the measurements.
		text, err := w.do(http.MethodGet, scrapePath, nil)
		return bytes.Count(text, []byte("_app_cpus_used{")) == scrapedApps, err
	})
}

// compareScrapeWithList returns the milliseconds of CPU time per scrape and per list in each round.
func (b *bench) compareScrapeWithList(w *cluster) (scrapes, lists []float64, err error) {
	// Each collection of usage adds its CPU time to one round, so the median needs more rounds than usual.
	for range 3 * b.rounds {
		scrape, err := w.cpuPerRead(scrapePath)
		if err != nil {
			return nil, nil, err
		}
		list, err := w.cpuPerRead("/v2/apps")
		if err != nil {
			return nil, nil, err
		}
		scrapes, lists = append(scrapes, scrape), append(lists, list)
	}
	return scrapes, lists, nil
}

// cpuPerRead returns the milliseconds of CPU time that the server needs for one GET request.
func (w *cluster) cpuPerRead(path string) (float64, error) {
	before, reads := w.server.cpu(), 0
	for ; w.server.cpu()-before < minCPUTime; reads++ {
		if err := w.readAndDiscard(path); err != nil {
			return 0, err
		}
	}
	return (w.server.cpu() - before).Seconds() * 1000 / float64(reads), nil
}

// readAndDiscard sends a GET request that accepts gzip, and reads the response without decoding it.
func (w *cluster) readAndDiscard(path string) error {
	request, err := http.NewRequest(http.MethodGet, w.url+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept-Encoding", "gzip")

	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
