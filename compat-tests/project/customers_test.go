package project

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	shopHost      = "shop.example.com"
	visitInterval = 250 * time.Millisecond
)

// customers request the front page and place orders at a fixed rate, however slowly the shop responds.
type customers struct {
	stop func()

	mu                sync.Mutex
	address           string // to which the shop's name points
	isDatabaseStopped bool
	pages, rejected   int      // front pages that were served, and orders that failed while the database was stopped
	orders            []string // the numbers that the shop has confirmed
	failures          []string // since the last call of takeFailures
}

// customerClient opens a connection for each request, so that it never hides a failure by retrying.
var customerClient = &http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

func startCustomers(t *testing.T, address string) *customers {
	c := &customers{address: address}
	done := make(chan struct{})

	var running sync.WaitGroup
	running.Go(func() {
		for ticks := time.Tick(visitInterval); ; {
			select {
			case <-done:
				return
			case <-ticks:
				running.Go(func() { c.visit(http.MethodGet, "/") })
				running.Go(func() { c.visit(http.MethodPost, "/orders") })
			}
		}
	})

	c.stop = sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
	t.Cleanup(c.stop)
	return c
}

// visit sends one request and records its result. The front page needs no database, so it must never fail.
func (c *customers) visit(method, path string) {
	c.mu.Lock()
	address, wasDatabaseStopped := c.address, c.isDatabaseStopped
	c.mu.Unlock()

	sentAt := time.Now()
	body, err := requestShop(address, method, path)

	c.mu.Lock()
	defer c.mu.Unlock()
	isOrder := method == http.MethodPost
	switch {
	case err == nil && isOrder:
		c.orders = append(c.orders, strings.TrimPrefix(body, "Thank you for order "))
	case err == nil:
		c.pages++
	case isOrder && (wasDatabaseStopped || c.isDatabaseStopped):
		c.rejected++
	default:
		c.failures = append(c.failures, fmt.Sprintf("%s %s %s: %v", sentAt.Format(time.StampMilli), method, path, err))
	}
}

// requestShop returns the body of a successful response.
func requestShop(address, method, path string) (string, error) {
	request, err := http.NewRequest(method, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	request.Host = shopHost

	response, err := customerClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("status %d: %.80q", response.StatusCode, body)
	}
	return strings.TrimSpace(string(body)), err
}

func (c *customers) switchTo(address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.address = address
}

func (c *customers) setDatabaseStopped(isStopped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isDatabaseStopped = isStopped
}

func (c *customers) takeFailures() []string {
	c.mu.Lock()
	defer c.mu.Unlock()

	failures := c.failures
	c.failures = nil
	return failures
}
