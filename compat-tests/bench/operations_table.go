package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// operationsTable lists the operations that users run. Its first lines describe the format.
//
//go:embed operations.txt
var operationsTable string

// The kinds of rows that need more than running the operation.
const (
	kindOne  = "one"
	kindAll  = "all"
	kindWait = "wait"
	kindSkip = "skip"
)

// The options of sections.
const (
	optionReads      = "reads"
	optionOnce       = "once"
	optionAdmin      = "admin"
	optionVersions   = "versions"
	optionEntrances  = "entrances"
	optionReal       = "real"
	optionKubernetes = "kubernetes"
	optionEngines    = "engines"
)

// row is one line of the table. Its operation, body and pattern may contain variables.
type row struct {
	kind      string
	count     int    // executions in one sample
	operation string // "METHOD PATH" or "stadion ARGUMENTS"
	body      string
	pattern   string
	codes     []int // expected in addition to a success
	label     string
}

func (r *row) isTimed() bool { return r.kind == kindOne || r.kind == kindAll }

func (r *row) isCommand() bool { return strings.HasPrefix(r.operation, "stadion ") }

// section is a sequence of rows that can be repeated.
type section struct {
	name    string
	options []string
	rows    []*row
}

func (s *section) has(option string) bool { return slices.Contains(s.options, option) }

var (
	sectionPattern = regexp.MustCompile(`^\[(\w+)\]((?: (?:reads|once|admin|versions|entrances|real|kubernetes|engines))*)$`)
	rowPattern     = regexp.MustCompile(
		`^(one|all|do|wait|skip)(?:\*(\d+))? +((?:stadion|[A-Z]+) .*?)(?: < (.*?))?(?: ~ (.*?))?(?: !((?: \d+)+))?(?: # (.*))?$`)
)

// parseTable returns the sections of a table in the format of operations.txt.
func parseTable(table string) (sections []*section, _ error) {
	for n, line := range strings.Split(table, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if m := sectionPattern.FindStringSubmatch(line); m != nil {
			sections = append(sections, &section{name: m[1], options: strings.Fields(m[2])})
			continue
		}

		m := rowPattern.FindStringSubmatch(line)
		if m == nil || len(sections) == 0 {
			return nil, fmt.Errorf("line %d of operations.txt is neither a section nor a row of a section: %s", n+1, line)
		}

		// The pattern admits only digits, and an absent count yields 0.
		count, _ := strconv.Atoi(m[2])
		r := &row{kind: m[1], count: max(count, 1), operation: m[3], body: m[4], pattern: m[5], label: m[7]}
		for _, field := range strings.Fields(m[6]) {
			code, _ := strconv.Atoi(field)
			r.codes = append(r.codes, code)
		}

		last := sections[len(sections)-1]
		last.rows = append(last.rows, r)
	}
	return sections, nil
}
