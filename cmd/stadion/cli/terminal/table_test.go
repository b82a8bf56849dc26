package terminal

import (
	"strings"
	"testing"

	"stadion/core"
)

// U-32: untrusted strings cannot control the terminal, and a last cell that does not fit moves below its row.
func TestTable(t *testing.T) {
	var text strings.Builder
	rows := &Table{Header: "APP STATUS WHY"}
	rows.AddRow("/a/rather/long/id", core.StatusFailing, "one\ntwo\x1b[2J and much more than fits")
	(&Stream{Writer: &text, Columns: 20, ANSI: true}).PrintTable(rows)
	want := "APP                 STATUS    WHY\n/a/rather/long/id   \x1b[31mFailing\x1b[0m\n" +
		"  one two [2J and\n  much more than\n  fits\n"
	if text.String() != want {
		t.Errorf("output = %q, want it sanitized and wrapped", text.String())
	}
}

// The details of a history event have only a last cell.
func TestWrappedDetailHasNoEmptyLine(t *testing.T) {
	var text strings.Builder
	rows := &Table{Header: "WHEN EVENT"}
	rows.AddRow("now", "changed")
	rows.AddRow("", "env.PAYMENTS_URL")

	(&Stream{Writer: &text, Columns: 20}).PrintTable(rows)
	if want := "WHEN   EVENT\nnow    changed\n  env.PAYMENTS_URL\n"; text.String() != want {
		t.Errorf("output = %q, want %q", text.String(), want)
	}
}
