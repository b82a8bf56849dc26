package helm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	virtualHost = "shop.example.com"

	viaGateway = "http://stadion-gateway.stadion.svc.cluster.local/"
	viaService = "http://web-shop.marathon.svc.cluster.local/"

	requestInterval = 100 * time.Millisecond
	requestTimeout  = 10 * time.Second
)

// traffic sends requests to /shop/web. Each request has a new connection, and is not retried.
type traffic struct {
	*row
	urls    []string
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	responses map[string]map[string]int // by URL and body
	failures  []string
}

// startTraffic waits until all URLs respond, and then sends requests to them until the row ends.
func (r *row) startTraffic(urls ...string) *traffic {
	r.Helper()
	ctx, stop := context.WithCancel(r.Context())
	t := &traffic{row: r, urls: urls, stop: stop, responses: map[string]map[string]int{}}
	r.Cleanup(t.running.Wait)

	for _, url := range urls {
		t.responses[url] = map[string]int{}
		r.awaitResponse(url)
	}
	for _, url := range urls {
		t.running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(requestInterval) {
				t.send(url)
			}
		})
	}
	return t
}

// awaitResponse waits for enough successes in a row to have reached every endpoint of a Service.
func (r *row) awaitResponse(url string) {
	r.Helper()
	r.await(url+" responds", func() error {
		for range 10 {
			if _, err := requestShop(url); err != nil {
				return err
			}
		}
		return nil
	})
}

func requestShop(url string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	request.Host = virtualHost

	client := http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.100s", url, response.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}

func (t *traffic) send(url string) {
	body, err := requestShop(url)

	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.failures = append(t.failures, time.Now().Format("15:04:05.000 ")+err.Error())
		return
	}
	t.responses[url][body]++
}

// awaitWord waits until every URL has responded with a word since this call.
func (t *traffic) awaitWord(word string) {
	t.Helper()
	count := func(url string) int {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.responses[url][word]
	}

	for _, url := range t.urls {
		before := count(url)
		t.await(url+" responds with "+word, func() error {
			if count(url) == before {
				return errors.New("no such response")
			}
			return nil
		})
	}
}

// finish stops the traffic and logs its figures.
func (t *traffic) finish() {
	t.Helper()
	t.stop()
	t.running.Wait()
	t.Logf("%d requests failed; the responses: %v", len(t.failures), t.responses)
}

// expectClean is like finish, and checks that no request has failed.
func (t *traffic) expectClean() {
	t.Helper()
	t.finish()
	if len(t.failures) > 0 {
		first := t.failures[:min(len(t.failures), 10)]
		t.Errorf("%d requests failed, want 0; the first ones:\n%s", len(t.failures), strings.Join(first, "\n"))
	}
}
