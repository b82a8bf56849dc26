package browser

import (
	"fmt"
	"testing"
)

// checkAccessibility fails the test if the current page of the manual has serious accessibility problems or scrolls
// sideways.
func (p *page) checkAccessibility(name string) {
	p.t.Helper()
	source, err := axe()
	if err != nil {
		p.t.Fatalf("axe-core: %v", err)
	}
	p.evaluate(source + "; 0")
	for width, scheme := range map[int]string{1280: "light", 390: "dark"} {
		p.setViewport(width, scheme)
		found := p.evaluate(`axe.run({preload: false, resultTypes: ["violations"]}).then(r => [
			...r.violations.filter(v => ["serious", "critical"].includes(v.impact)).map(v => v.id + ": " + v.nodes[0].html),
			document.documentElement.scrollWidth > innerWidth && "it scrolls sideways"].filter(Boolean).join("\n"))`)
		if found != "" {
			p.t.Errorf("%s at %d px: %s", name, width, found)
		}
	}
	if *screenshots != "" {
		p.screenshot(name)
	}
	p.setViewport(1280, "light")
}

func TestSearchingTheManual_Slow(t *testing.T) {
	v := visitDev(t, "--simulated")
	v.visitPath("apps")
	v.click("Manual")
	v.expectText("Stadion manual")
	v.click("What happens when something fails")
	v.until(`document.querySelector("h1").innerText === "What happens when something fails"`)
	v.checkAccessibility("manual-page")

	// Results replace the page while the user types.
	v.press("/")
	v.write("task launch timeout")
	v.until(`document.querySelector(".results a")?.innerText === "--task_launch_timeout"`)
	v.checkAccessibility("manual-search")
	v.click("--task_launch_timeout")
	const isAtRow = `(row => row?.innerText.includes("%s") && row.getBoundingClientRect().top < innerHeight &&
		row.getBoundingClientRect().top >= 0)(document.querySelector("tr:target"))`
	v.until(fmt.Sprintf(isAtRow, "--task_launch_timeout"))

	// A result on the same page changes only the fragment.
	v.press("/")
	v.write("http_port")
	v.click("--http_port")
	v.until(fmt.Sprintf(isAtRow, "--http_port"))

	v.press("/")
	v.write("qqqqq")
	v.press("Enter")
	v.until(`location.search === "?q=qqqqq"`)
	v.expectText("No results for “qqqqq”.")
}
