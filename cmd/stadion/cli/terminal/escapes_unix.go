//go:build unix

package terminal

// enableEscapes returns true, because a terminal interprets escape sequences without being asked.
func enableEscapes(int) bool { return true }
