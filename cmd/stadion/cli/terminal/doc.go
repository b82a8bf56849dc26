// Package terminal writes the output of the command line: lines, tables, and progress that is redrawn in place.
//
// A [Stream] adapts to its destination. A terminal gets colors and wrapped text, and a file or pipe gets plain lines. Much of
// the text comes from tasks and from other users, so every printing method keeps control characters from reaching a terminal.
// Only Write passes bytes on unchanged.
package terminal
