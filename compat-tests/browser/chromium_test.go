package browser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const limit = 2 * time.Minute // timeout for any browser operation on a busy machine

// page is a browser tab that is controlled through the DevTools protocol. The protocol exchanges NUL-terminated JSON
// messages over two pipes.
type page struct {
	t       testing.TB
	out     *os.File
	in      chan response
	session string
	last    int
}

type response struct {
	ID     int             `json:"id"`
	Result json.RawMessage `json:"result"`
	Error  json.RawMessage `json:"error"`
}

// chromium returns the browser's command. It skips the test if the browser is not installed.
func chromium(t testing.TB) string {
	t.Helper()
	harness.RequireProgram(t, "chromium")
	return "chromium"
}

// open starts a browser that resolves all host names to 127.0.0.1. The browser is stopped when the test finishes.
func open(t testing.TB) *page {
	t.Helper()
	args := []string{"--headless=new", "--remote-debugging-pipe",
		"--user-data-dir=" + filepath.Join(t.TempDir(), "profile"),
		"--host-resolver-rules=MAP * 127.0.0.1", "--ignore-certificate-errors", "--no-first-run",
		"--no-default-browser-check",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic",
		"--disable-gpu", "--disable-dev-shm-usage",
		// Even without a window, Chromium would render its own address bar, which takes half of the CPU time of a start.
		"--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,PreloadTopChromeWebUI",
		"--disable-breakpad", "--no-proxy-server", "about:blank"}
	if os.Geteuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...)
	}
	theirIn, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	in, theirOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(chromium(t), args...)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = theirIn.Close(), theirOut.Close()
	p := &page{t: t, out: out, in: make(chan response, 1)}
	go p.listen(in)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		_, _ = out.Close(), in.Close()
	})
	p.resetContext()
	return p
}

// resetContext switches to a tab in a new browser context, which shares no state or passwords with earlier tabs.
func (p *page) resetContext() {
	p.t.Helper()
	p.session = ""
	var profile struct{ BrowserContextID string }
	p.call("Target.createBrowserContext", map[string]any{}, &profile)
	var target struct{ TargetID string }
	p.call("Target.createTarget", map[string]any{"url": "about:blank", "browserContextId": profile.BrowserContextID},
		&target)
	var attached struct{ SessionID string }
	p.call("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	p.session = attached.SessionID
	p.setViewport(1280, "light") // also disables animations, which would keep a core busy
	p.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, &struct{}{})
}

// listen reads the responses from the browser and ignores events.
func (p *page) listen(in *os.File) {
	defer close(p.in)
	for r := bufio.NewReader(in); ; {
		text, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var a response
		if json.Unmarshal(text[:len(text)-1], &a) == nil && a.ID > 0 {
			p.in <- a
		}
	}
}

func (p *page) call(method string, params, into any) {
	p.t.Helper()
	if err := p.try(method, params, into); err != nil {
		p.t.Fatal(err)
	}
}

// try is like call, but returns the error. Use it for commands that can fail while the page is navigating away.
func (p *page) try(method string, params, into any) error {
	p.last++
	text, err := json.Marshal(map[string]any{"id": p.last, "method": method, "params": params, "sessionId": p.session})
	if p.session == "" {
		text, err = json.Marshal(map[string]any{"id": p.last, "method": method, "params": params})
	}
	if err == nil {
		_, err = p.out.Write(append(text, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case a, ok := <-p.in:
		if !ok || a.ID != p.last || a.Error != nil {
			return fmt.Errorf("%s: %s (answered: %v)", method, a.Error, ok)
		}
		return json.Unmarshal(a.Result, into)
	case <-time.After(limit):
		return fmt.Errorf("%s: no answer", method)
	}
}

// visit opens a URL and waits until the page has loaded.
func (p *page) visit(url string) {
	p.t.Helper()
	var res struct{ ErrorText string }
	p.call("Page.navigate", map[string]any{"url": url}, &res)
	if res.ErrorText != "" {
		p.t.Fatalf("%s: %s", url, res.ErrorText)
	}
	p.await(url[strings.LastIndexAny(url, "@/"):])
}

// await waits until a page whose URL contains address has loaded.
func (p *page) await(address string) {
	p.t.Helper()
	harness.Await(p.t, limit, address+" is loaded", func() (bool, string) {
		state, err := p.tryEvaluate(`document.readyState + " " + location.href`)
		return err == nil && strings.HasPrefix(state, "complete") && strings.Contains(state, address),
			fmt.Sprint(state, err)
	})
}

// evaluate evaluates an expression in the page, awaits the result if it is a promise, and returns it as a string.
func (p *page) evaluate(expression string) string {
	p.t.Helper()
	text, err := p.tryEvaluate(expression)
	if err != nil {
		p.t.Fatal(err)
	}
	return text
}

func (p *page) tryEvaluate(expression string) (string, error) {
	var res struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := p.try("Runtime.evaluate", map[string]any{"expression": expression, "awaitPromise": true,
		"returnByValue": true}, &res)
	if err == nil && res.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %s", expression, res.ExceptionDetails)
	}
	return fmt.Sprint(res.Result.Value), err
}
