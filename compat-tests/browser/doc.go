// Package browser contains the tests that use a real browser, Debian's Chromium, which .ci/setup installs. The UI tests
// run sequentially because a browser occupies a whole core.
//
// These tests need tools other than Go.
package browser
