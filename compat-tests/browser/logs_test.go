package browser

import "testing"

func TestLogsOfAllInstances_Slow(t *testing.T) { // U-51
	v := visitDev(t)
	v.put("/shop/web", `"mem":16,"instances":3,"cmd":"echo listening on port $PORT0; `+
		`echo cache is $((6*7))% full >&2; exec sleep 1000"`)
	v.awaitRunning("/shop/web", 3)
	v.visitPath("apps/shop/web")
	v.click("Logs")
	const logsWith = `(text => [...document.querySelectorAll("#log li")]
		.filter(e => e.innerText.includes(text)).length)`
	v.until(logsWith + `("listening on port") === 3 && ` + logsWith + `("42% full") === 3`)
	v.expectText("have no timestamps")
	v.auditAccessibility("app-logs")
	v.click("stderr")
	v.until(logsWith + `("listening on port") === 0 && ` + logsWith + `("42% full") === 3`)
	v.visitPath("apps/shop/web?tab=logs&find=42%25")
	v.evaluate(`document.querySelector("#log a").click(); 0`)
	v.until(`document.querySelector("#log :target")?.innerText.includes("42% full") === true`)
	v.visitPath("apps/shop/web?tab=logs&find=LISTENING")
	v.until(logsWith + `("listening on port") === 3 && ` + logsWith + `("42% full") === 0`)

	v.visitPath("apps/shop/web?tab=logs")
	v.put("/shop/web", `"instances":11`)
	v.until(logsWith + `("listening on port") === 11`)

	v.put("/crash", `"mem":16,"cmd":"echo no $((6*7)); exit 1","backoffSeconds":250`)
	v.visitPath("apps/crash?tab=logs")
	v.until(logsWith + `("no 42") >= 1`)
}

func TestLogOfGroup(t *testing.T) {
	v := visitDev(t)
	v.put("/shop/web", `"mem":16,"cmd":"echo 2026-01-31T12:00:01Z r7 one; echo 2026-01-31T12:00:03Z r7 three; exec sleep 1000"`)
	v.put("/shop/api", `"mem":16,"cmd":"echo 2026-01-31T12:00:02Z r7 two; echo 2026-01-31T12:00:04Z r8 four; exec sleep 1000"`)
	v.awaitRunning("/shop/web", 1)
	v.awaitRunning("/shop/api", 1)
	const lastWords = `[...document.querySelectorAll("#log li div")].map(e => e.innerText.split(" ").pop()).join()`

	v.visitPath("apps/shop")
	v.click("Logs")
	v.until(lastWords + ` === "one,two,three,four"`)
	v.visitPath("apps?q=r7")
	v.click("Search the logs")
	v.until(lastWords + ` === "one,two,three"`)
	v.visitPath("apps/shop?tab=logs&find=r7&since=2026-01-31+12:00:02")
	v.until(lastWords + ` === "two,three"`)
	v.auditAccessibility("group-logs")
	v.visitPath("apps/shop?tab=logs&since=lately")
	v.expectText("The start of the period must be a duration")
}
