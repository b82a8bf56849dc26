package terminal

import "golang.org/x/sys/windows"

// enableEscapes makes a console interpret escape sequences instead of printing them, and reports whether it does.
func enableEscapes(fd int) bool {
	var mode uint32
	if err := windows.GetConsoleMode(windows.Handle(fd), &mode); err != nil {
		return false
	}
	return windows.SetConsoleMode(windows.Handle(fd), mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
