package core

import "io"

// File is a directory entry in a task's sandbox.
type File struct {
	Name     string    `json:"name"`
	Dir      bool      `json:"dir"`
	Size     int64     `json:"size"` // bytes
	Modified Timestamp `json:"modified,omitzero"`
}

// TerminalSize is the size of a terminal in characters.
type TerminalSize struct {
	Rows    uint16 `json:"rows,omitempty"`
	Columns uint16 `json:"columns,omitempty"`
}

// Process is a command to run in a task's container, together with its input and output streams.
type Process struct {
	Command        []string // program and arguments; not interpreted by a shell
	TTY            bool     // allocate a terminal and send all output to Stdout
	Size           TerminalSize
	Resize         <-chan TerminalSize // receives changes of the terminal size; may be nil
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}
