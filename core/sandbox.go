package core

import "io"

// File is an entry of a directory in the sandbox of a task (U-20).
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

// Process is a command to run in the container of a task, and what it is connected to (U-21).
type Process struct {
	Command        []string // program and arguments; no shell reads them
	TTY            bool     // it gets a terminal, and all its output goes to Stdout
	Size           TerminalSize
	Resize         <-chan TerminalSize // later sizes; may be nil
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}
