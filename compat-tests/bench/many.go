package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	clients         = 64 // concurrent clients that create apps
	instancesPerApp = 10
	listReads       = 200 // timed reads of the list of apps, and as many of its baseline
	maxTagChanges   = 3   // tolerated during the conditional reads
)

// postMany posts apps to a group from several concurrent clients.
func (w *cluster) postMany(group string, apps, instances, clients int) error {
	var next atomic.Int64
	var all sync.WaitGroup
	failed := make(chan error, clients)
	for range clients {
		all.Go(func() {
			for {
				k := int(next.Add(1)) - 1
				if k >= apps {
					return
				}
				if _, err := w.do(http.MethodPost, "/v2/apps",
					app(fmt.Sprintf("%s/app-%d", group, k), instances)); err != nil {
					failed <- err
					return
				}
			}
		})
	}
	all.Wait()
	close(failed)
	return <-failed
}

// measureLists measures the time of a full and of a conditional read of the app list.
func (b *bench) measureLists() error {
	w, err := newCluster(1)
	if err != nil {
		return err
	}
	defer w.close()

	apps := b.apps[len(b.apps)-1]
	if err := w.postMany("/listed", apps, 0, 1); err != nil {
		return err
	}
	if err := w.awaitDeployments(); err != nil {
		return err
	}

	text, err := w.do(http.MethodGet, "/v2/apps", nil)
	if err != nil {
		return err
	}
	plain, stop, err := plainServer(text)
	if err != nil {
		return err
	}
	defer stop()
	var ours, baseline []float64
	for range listReads {
		for _, side := range []struct {
			url  string
			took *[]float64
		}{{w.url + "/v2/apps", &ours}, {plain, &baseline}} {
			s, _, err := w.fetch(side.url, "")
			if err != nil {
				return err
			}
			*side.took = append(*side.took, s)
		}
	}
	size := fmt.Sprintf("%d apps in %d KiB", apps, len(text)>>10)
	details := fmt.Sprintf("%s; %s ms versus %s ms", size, formatNumber(median(ours)*1000), formatNumber(median(baseline)*1000))
	b.record("list-apps", details, median(ours)/median(baseline))

	_, tag, err := w.fetch(w.url+"/v2/apps", "")
	if err != nil {
		return err
	}
	if tag == "" {
		return errors.New("the list has no ETag")
	}

	// The tag identifies a batch of the scheduler, so a periodic timer changes it even though the list stays the same.
	changes := 0
	took, err := timings(10*listReads, func(int) error {
		_, _, err := w.fetch(w.url+"/v2/apps", tag)
		if errors.Is(err, errChanged) && changes < maxTagChanges {
			changes++
			tag, err = w.renewTag(text)
		}
		return err
	})
	if err != nil {
		return err
	}
	b.record("list-apps-unchanged", size, median(took)*1000)
	return nil
}

// renewTag returns the current ETag of the app list. It returns errChanged unless the list still equals text.
func (w *cluster) renewTag(text []byte) (string, error) {
	_, tag, err := w.fetch(w.url+"/v2/apps", "")
	if err != nil {
		return "", err
	}

	current, err := w.do(http.MethodGet, "/v2/apps", nil)
	if err == nil && !bytes.Equal(current, text) {
		err = errChanged
	}
	return tag, err
}

var errChanged = errors.New("the list changed between two reads")

// fetch reads url and returns the duration in seconds and the ETag. If tag is not empty, the request is conditional and
// the response must be 304.
func (w *cluster) fetch(url, tag string) (float64, string, error) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	if tag != "" {
		req.Header.Set("If-None-Match", tag)
	}
	began := time.Now()
	res, err := w.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return 0, "", err
	}
	if tag != "" && res.StatusCode != http.StatusNotModified {
		return 0, "", errChanged
	}
	return time.Since(began).Seconds(), res.Header.Get("ETag"), nil
}

// plainServer starts an HTTP server that serves text from memory.
func plainServer(text []byte) (url string, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	s := &http.Server{ReadHeaderTimeout: readyTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.Copy(w, bytes.NewReader(text)) // on failure, the client sees a truncated response
		})}
	go func() { _ = s.Serve(l) }()
	return "http://" + l.Addr().String() + "/", func() { _ = s.Close() }, nil
}
