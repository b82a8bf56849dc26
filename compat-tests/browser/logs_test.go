package browser

import "testing"

func TestLogsOfAllInstances_Slow(t *testing.T) { // U-51
	v := visitDev(t)
	v.put("/shop/web", `"mem":16,"instances":3,"cmd":"echo listening on port $PORT0; `+
		`echo cache is $((6*7))% full >&2; exec sleep 1000"`)
	v.awaitRunning("/shop/web", 3)
	v.visitPath("apps/shop/web")
	v.click("Logs")
	const logsWith = `(text => [...document.querySelectorAll("#logs pre")]
		.filter(e => e.innerText.includes(text)).length)`
	v.until(logsWith + `("listening on port") === 3 && ` + logsWith + `("42% full") === 3`)
	v.auditAccessibility("app-logs")
	v.click("stderr")
	v.until(logsWith + `("listening on port") === 0 && ` + logsWith + `("42% full") === 3`)
	v.visitPath("apps/shop/web?tab=logs&find=42%25")
	v.click("Full log")
	v.until(`document.querySelector("#log :target")?.innerText.includes("42% full") === true`)
	v.visitPath("apps/shop/web?tab=logs&find=LISTENING")
	v.until(logsWith + `("listening on port") === 3 && ` + logsWith + `("42% full") === 0`)

	v.put("/shop/web", `"instances":11`)
	v.awaitRunning("/shop/web", 11)
	v.expectText("1 to 10 of 11")
	v.click("Next")
	v.until(logsWith + `("listening on port") === 1`)

	v.put("/crash", `"mem":16,"cmd":"echo no $((6*7)); exit 1","backoffSeconds":250`)
	v.visitPath("apps/crash?tab=logs")
	v.until(logsWith + `("no 42") === 1`)
}
