// Package browser contains the tests that use a real browser, Debian's Chromium, which .ci/setup installs. The UI tests
// run sequentially because a browser occupies a whole core.
package browser
