// Package words writes amounts, times, ids and versions as people read them (ui.md U-12, U-17). Sentences of the server,
// pages and the command line all use it, so that one thing has one form.
package words
