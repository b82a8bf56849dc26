package haproxy

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"stadion/compat-tests/harness"
)

// allServed is the result of a load in which no request fails or starves.
const allServed = "all served"

// realClient sends a request with a body of zeros. It returns the body of a response with the status 200, and otherwise the status.
type realClient func(s *side, method, target string, size int) string

func summarize(status, body string) string {
	if status == "200" {
		return body
	}
	return status
}

func curl(flags ...string) realClient {
	return func(s *side, method, target string, size int) string {
		client := exec.CommandContext(s.ctx, "curl", "--silent", "--noproxy", "*", "--max-time", fmt.Sprint(s.timeout.Seconds()),
			"--request", method, "--header", "Host: "+s.host(), "--write-out", "\n%{http_code}", "http://"+s.http+target)
		client.Args = append(client.Args, flags...)
		if size > 0 {
			client.Args = append(client.Args, "--data-binary", "@-")
			client.Stdin = bytes.NewReader(make([]byte, size))
		}

		output, _ := client.Output()
		end := bytes.LastIndexByte(output, '\n')
		return summarize(string(output[end+1:]), string(output[:max(end, 0)]))
	}
}

// lineClient returns a client of testdata, which reads one request from each line. It starts at its first request, and runs until the
// tests exit and thereby close its input.
func lineClient(command string) realClient {
	var mu sync.Mutex
	var input io.Writer
	var output *bufio.Reader

	return func(s *side, method, target string, size int) string {
		mu.Lock()
		defer mu.Unlock()
		if input == nil {
			words := strings.Fields(command)
			client := exec.Command(words[0], words[1:]...)
			stdin, err := client.StdinPipe()
			harness.NoError(s.t, err)
			stdout, err := client.StdoutPipe()
			harness.NoError(s.t, err)
			harness.NoError(s.t, client.Start())
			input, output = stdin, bufio.NewReader(stdout)
		}

		_, port, _ := net.SplitHostPort(s.http)
		fmt.Fprintln(input, port, s.host(), method, target, size)
		line, _ := output.ReadString('\n')
		status, body, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		return summarize(status, body)
	}
}

var (
	nodeClient = lineClient("node testdata/client.js")
	javaClient = lineClient(java + " testdata/Client.java")
)

// plainClient reads nothing before it has sent everything, like Python's client.
func plainClient(s *side, method, target string, size int) string {
	return s.exchange(s.request(method, target, fmt.Sprintf("Content-Length: %d\r\n", size), "") + string(make([]byte, size))).summary()
}

// serverCells returns the cells that run against every real server.
func serverCells() (cells []cell) {
	for _, client := range []struct {
		name   string
		send   realClient
		isLong bool
	}{{"curl", curl(), false}, {"plain", plainClient, false}, {"Node", nodeClient, true}, {"Java", javaClient, true}} {
		add := func(method, target string, size int, want string) {
			cells = append(cells, cell{name: fmt.Sprintf("%s %s %s with %d bytes", client.name, method, target[1:], size), want: want,
				isLong: client.isLong, measure: func(s *side) string { return client.send(s, method, target, size) }})
		}
		add("GET", "/echo?a=b", 0, echoOf("GET", "/echo?a=b", nil))
		add("POST", "/echo", 0, echoOf("POST", "/echo", nil))
		add("POST", "/echo", 900_000, echoOf("POST", "/echo", make([]byte, 900_000)))
		add("GET", "/away", 0, "302")
	}

	// Some servers support none of these, so the right result is the one without a proxy.
	addUpload := func(name string, size int, flags ...string) {
		cells = append(cells, cell{name: name, measure: func(s *side) string { return curl(flags...)(s, "POST", "/echo", size) }})
	}
	addUpload("version 1.0", 9, "--http1.0")
	addUpload("100-continue", 9, "--header", "Expect: 100-continue")
	addUpload("chunked upload", 900, "--header", "Transfer-Encoding: chunked")
	addUpload("cookie of 7 kB", 9, "--cookie", "a="+strings.Repeat("x", 7000))

	return slices.Concat(cells, loadCells(), []cell{
		{name: "percent sign in the path", measure: func(s *side) string { return s.status("GET", "/50%-off") }},
		{name: "HEAD", want: "200", measure: func(s *side) string {
			return s.dial(s.http).send(s.request("HEAD", "/echo", "", "")).readHead().status()
		}},
		{name: "POSTs over HTTP2", want: "200:20", measure: func(s *side) string {
			client := s.newClient(likeBrowser)
			return repeat(20, func() string { return s.fetch(client, "https", "/echo", nil, strings.NewReader("seat=12")).status() })
		}},
		{name: "POSTs whose sender does not wait", want: "20 orders", measure: measureOrders},
		{name: "prompt event", isLong: true, isNoisy: true, measure: measureFirstEvent},
		{name: "rejected uploads", isLong: true, isNoisy: true, want: "mostly 413", measure: measureRejectedUploads},
	})
}

// measureOrders closes each connection after its request, as a beacon or a webhook without a reader does.
func measureOrders(s *side) string {
	const count = 20
	mark := rand.Text()
	for range count {
		_ = s.dial(s.http).send(s.request("POST", "/order", "", mark)).Close()
		time.Sleep(20 * time.Millisecond)
	}

	received := 0
	s.eventually(func() bool {
		orders, _ := os.ReadFile(s.orders)
		received = bytes.Count(orders, []byte(mark))
		return received == count
	})
	return fmt.Sprint(received, " orders")
}

// measureFirstEvent reports whether the first event arrives well before the second.
func measureFirstEvent(s *side) string {
	client := s.dial(s.http).send(s.request("GET", "/events", "", ""))
	awaitEvent := func(event string) bool {
		for line, err := "", error(nil); err == nil; line, err = client.reader.ReadString('\n') {
			if strings.HasPrefix(line, event) {
				return true
			}
		}
		return false
	}

	hasFirst := awaitEvent("data: 0")
	start := time.Now()
	return fmt.Sprint("complete: ", hasFirst && awaitEvent("data: 1"), ", prompt: ", time.Since(start) > 500*time.Millisecond)
}

// measureRejectedUploads counts the clients that see the app's rejection. A server that closes a connection with unread data resets
// it, so some rejections are lost behind any proxy.
func measureRejectedUploads(s *side) string {
	var results tally
	for range 8 {
		for _, send := range []realClient{curl(), nodeClient, javaClient} {
			results.add(send(s, "POST", "/reject", 3_000_000))
		}
	}
	if results.count("413") >= 18 {
		return "mostly 413"
	}
	return results.String()
}

// load lets each client send one request after another. A request starves if it takes over two seconds and over five times the median,
// which allows for a slow machine.
func (s *side) load(clients int, duration time.Duration, method, target string) string {
	var mu sync.Mutex
	var durations []time.Duration
	var statuses tally
	end := time.Now().Add(duration)
	together(clients, func() string {
		for start := time.Now(); start.Before(end); start = time.Now() {
			statuses.add(s.status(method, target))
			mu.Lock()
			durations = append(durations, time.Since(start))
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
		}
		return ""
	})

	if len(durations) == 0 || statuses.count("200") < len(durations) {
		return "statuses " + statuses.String()
	}
	slices.Sort(durations)
	median, longest := durations[len(durations)/2], durations[len(durations)-1]
	if longest > max(2*time.Second, 5*median) {
		return fmt.Sprintf("a wait of %s with a median of %s", longest, median)
	}
	return allServed
}

// loadCells returns the cells in which a server's treatment of its connections can make a request fail or wait.
func loadCells() []cell {
	return []cell{
		{name: "POSTs of 4 clients", isLong: true, want: allServed, measure: func(s *side) string {
			return s.load(4, 2*time.Second, "POST", "/echo")
		}},
		{name: "POST after a HEAD for a stream", isLong: true, isNoisy: true, want: "200, delayed: false", measure: func(s *side) string {
			time.Sleep(1500 * time.Millisecond) // The worker of an earlier stream becomes free.
			s.dial(s.http).send(s.request("HEAD", "/events", "", "")).readHead()
			start := time.Now()
			return fmt.Sprint(s.status("POST", "/echo"), ", delayed: ", time.Since(start) > time.Second)
		}},
		{name: "clients that keep their connections", isLong: true, want: "200:80", measure: func(s *side) string {
			client := s.newClient(onlyHTTP1)
			var statuses tally
			together(4, func() string {
				for range 20 {
					statuses.add(s.fetch(client, "http", "/echo", nil, nil).status())
				}
				return ""
			})
			return statuses.String()
		}},
	}
}

// crowdCells returns the cells for a server that has fewer workers than clients.
func crowdCells() []cell {
	return []cell{
		{name: "bursts of 24 requests", isLong: true, isNoisy: true, want: "200:24, slow: false:3", measure: func(s *side) string {
			return repeat(3, func() string {
				time.Sleep(1200 * time.Millisecond)
				start := time.Now()
				statuses := together(24, func() string { return s.status("GET", "/wait?50") })
				return fmt.Sprint(statuses, ", slow: ", time.Since(start) > 1500*time.Millisecond)
			})
		}},
		{name: "24 clients", isLong: true, isNoisy: true, want: allServed, measure: func(s *side) string {
			return s.load(24, 6*time.Second, "GET", "/wait?50")
		}},
	}
}

// burstCell overflows uWSGI's backlog of 100 connections.
func burstCell() cell {
	return cell{name: "burst of 250 requests", isLong: true, isNoisy: true, want: "200:250", measure: func(s *side) string {
		return together(250, func() string { return s.status("GET", "/wait?50") })
	}}
}

func reloadCell() cell {
	return cell{name: "POSTs during 10 reloads", isLong: true, want: allServed, measure: func(s *side) string {
		var reloading sync.WaitGroup
		defer reloading.Wait()
		reloading.Go(func() {
			for range 10 {
				time.Sleep(400 * time.Millisecond)
				_ = syscall.Kill(s.pid, syscall.SIGHUP)
			}
		})
		return s.load(8, 4*time.Second, "POST", "/echo")
	}}
}

// keepAliveCell sends POSTs just as the server closes an idle connection.
func keepAliveCell(seconds int) cell {
	count := 12 / seconds
	return cell{name: "POSTs at the end of the keep-alive timeout", isLong: true, want: fmt.Sprint("200:", count),
		measure: func(s *side) string {
			pause := time.Duration(seconds)*time.Second - 4*time.Millisecond
			return repeat(count, func() string {
				time.Sleep(pause)
				pause += 500 * time.Microsecond
				return s.status("POST", "/echo")
			})
		}}
}
