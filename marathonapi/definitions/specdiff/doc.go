// Package specdiff flattens app and pod definitions into named values, compares them, and masks secrets for display.
// The server, the web UI and the command line all use it, so it does not depend on the scheduler's state.
package specdiff
