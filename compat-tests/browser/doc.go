// Package browser holds the tests with a real browser, Debian's Chromium, which they install where it is missing.
// Those of the UI run one after the other: a browser takes a core.
package browser
