package browser

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"stadion/compat-tests/harness"
)

// These constants pin the release of axe-core that checks the pages for accessibility.
const (
	axePackage   = "/axe-core/-/axe-core-4.14.1.tgz"
	axeIntegrity = "sha512-FHfa+lmNjQZfJz1q8wKqIDwC6DExcHt/pkjNQb09a3NPjCKg2rhu5qb2S4r76ASyFNNtuFooJpZe37OgudVGtQ=="
)

var screenshots = flag.String("screenshots", "", "directory for screenshots in three widths, in light and dark mode")

// until waits for an expression to be true in a page that has loaded and is not navigating away.
func (p *page) until(expression string) {
	p.t.Helper()
	harness.Await(p.t, limit, expression, func() (bool, string) {
		text, err := p.tryEvaluate(`document.readyState === "complete" && !window.leaving && !document.querySelector(".loading") &&
			!!(` + expression + `) || location.href + "\n" + document.body.innerText`)
		return text == "true", fmt.Sprint(text, err)
	})
}

const shownText = `document.body.innerText.replace(/\s+/g, " ")`

func (p *page) expectText(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.until(fmt.Sprintf(`%s.includes(%q)`, shownText, text))
	}
}

func (p *page) expectNoText(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`!%s.includes(%q)`, shownText, text))
}

// goTo opens a URL and follows any redirects.
func (p *page) goTo(url string) {
	p.t.Helper()
	p.visit("about:blank#/")
	p.call("Page.navigate", map[string]any{"url": url}, &struct{}{})
	p.until(`document.querySelector("main") && !location.hash.startsWith("#/")`)
}

// control returns a JavaScript expression for the first visible control whose label is name, or else starts with it.
func control(name string) string {
	return fmt.Sprintf(`(name => {
		const label = e => (e.ariaLabel ?? (e.labels?.[0] ?? e).innerText).trim();
		const matches = [...(document.querySelector("dialog[open]") ?? document).querySelectorAll(
			"a, button, input, textarea, summary")].filter(e => e.checkVisibility() && label(e).startsWith(name));
		return matches.find(e => label(e) === name) ?? matches[0];
	})(%q)`, name)
}

// click clicks the named controls in order. It finds and clicks each one in a single step, because pages update
// themselves.
func (p *page) click(names ...string) {
	p.t.Helper()

	// The Back button can restore a page with its variables, and that page is no longer leaving.
	const trackLeaving = `addEventListener("submit", s => window.leaving = !s.defaultPrevented),
		addEventListener("pageshow", () => window.leaving = false)`
	for _, name := range names {
		p.until(`(e => e && (` + trackLeaving + `, e.click(), true))(` + control(name) + `)`)
	}
}

// fill replaces the text of a field.
func (p *page) fill(name, text string) {
	p.t.Helper()
	p.until(`(e => e && (e.focus(), e.select(), true))(` + control(name) + `)`)
	p.write(text)
}

func (p *page) write(text string) {
	p.t.Helper()
	p.call("Input.insertText", map[string]any{"text": text}, &struct{}{})
}

func (p *page) expectValue(name, text string) {
	p.t.Helper()
	p.until(fmt.Sprintf(`%s?.value.includes(%q)`, control(name), text))
}

func (p *page) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		key, ctrl := strings.CutPrefix(key, "Ctrl+")
		event := map[string]any{"type": "keyDown", "key": key,
			"windowsVirtualKeyCode": map[string]int{"Enter": 13, "Tab": 9, "Escape": 27}[key]}
		switch {
		case ctrl:
			event["modifiers"] = 2
		case key == "Enter":
			event["text"] = "\r"
		case len(key) == 1:
			event["text"] = key
		}
		p.call("Input.dispatchKeyEvent", event, &struct{}{})
	}
}

// tabTo presses Tab until the named control has the focus, and then presses Enter.
func (p *page) tabTo(name string) {
	p.t.Helper()
	p.until(control(name))
	for n := 0; p.evaluate(`document.activeElement === `+control(name)) != "true"; n++ {
		if n == 200 {
			p.t.Fatalf("Tab does not reach %s", name)
		}
		p.press("Tab")
	}
	p.press("Enter")
}

func (p *page) setViewport(width int, scheme string) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride",
		map[string]any{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false}, &struct{}{})
	p.call("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{
		{"name": "prefers-color-scheme", "value": scheme}, {"name": "prefers-reduced-motion", "value": "reduce"}}},
		&struct{}{})
}

// auditAccessibility checks the page's labels, roles and contrast with axe-core, at a wide size in light mode and a narrow size in
// dark mode (U-06, U-60). It also checks that the page does not scroll horizontally (U-62), uses 14 px text and is at
// most 1360 px wide (U-61).
func (p *page) auditAccessibility(name string) {
	p.t.Helper()
	source, err := axe()
	if err != nil {
		p.t.Fatalf("axe-core: %v", err)
	}
	// A hidden tab is not refreshed (U-03), so this keeps the page stable during the check.
	p.evaluate(`Object.defineProperty(document, "hidden", {value: true, configurable: true});
		document.dispatchEvent(new Event("visibilitychange")); ` + source + `; 0`)
	for width, scheme := range map[int]string{1500: "light", 360: "dark"} {
		p.setViewport(width, scheme)
		found := p.evaluate(`axe.run({preload: false, resultTypes: ["violations"]}).then(r => [
			...r.violations.map(v => v.id + ": " + v.nodes[0].html),
			document.documentElement.scrollWidth > innerWidth && "it scrolls sideways",
			[...document.querySelectorAll(".filters, .tabs, .switch, .top, .card:not(.graph)")]
				.some(e => e.scrollWidth > e.clientWidth) && "a row or card is cut off",
			getComputedStyle(document.body).fontSize !== "14px" && "the letters are not 14 px",
			document.querySelector(".head").offsetWidth > 1360 && "it is too wide"].filter(Boolean).join("\n"))`)
		if found != "" {
			p.t.Errorf("%s at %d px: %s", name, width, found)
		}
	}
	if *screenshots != "" {
		p.screenshot(name)
	}
	p.setViewport(1280, "light")
	p.evaluate(`delete document.hidden; document.dispatchEvent(new Event("visibilitychange"))`)
}

func (p *page) screenshot(name string) {
	for _, width := range []int{390, 1280, 2560} {
		for _, scheme := range []string{"light", "dark"} {
			var picture struct{ Data []byte }
			p.setViewport(width, scheme)
			p.call("Page.captureScreenshot", map[string]any{}, &picture)
			file := filepath.Join(*screenshots, fmt.Sprintf("%s-%d-%s.png", name, width, scheme))
			if err := os.WriteFile(file, picture.Data, 0o600); err != nil {
				p.t.Fatal(err)
			}
		}
	}
}

// axe downloads the axe-core script from the npm registry once and returns it.
var axe = sync.OnceValues(func() (source string, err error) {
	for try := range 4 { // a download may fail temporarily
		time.Sleep(time.Duration(try) * 5 * time.Second)
		if source, err = fetchAxe(); err == nil {
			break
		}
	}
	return source, err
})

func fetchAxe() (string, error) {
	registry := cmp.Or(os.Getenv("npm_config_registry"), "https://registry.npmjs.org")
	res, err := (&http.Client{Timeout: time.Minute}).Get(strings.TrimSuffix(registry, "/") + axePackage)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	packed, err := io.ReadAll(res.Body)
	if sum := sha512.Sum512(packed); "sha512-"+base64.StdEncoding.EncodeToString(sum[:]) != axeIntegrity {
		return "", errors.Join(errors.New(res.Status+": not the package that is expected"), err)
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	for files := tar.NewReader(unpacked); err == nil; {
		var file *tar.Header
		if file, err = files.Next(); err == nil && file.Name == "package/axe.min.js" {
			text, err := io.ReadAll(files)
			return string(text), err
		}
	}
	return "", err
}
