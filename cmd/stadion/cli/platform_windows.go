package cli

import (
	"cmp"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// keyboardDevice is the file that reads from the console even if stdin is redirected.
const keyboardDevice = "CONIN$"

// errConnectionRefused is the error for a closed port. Sockets on Windows never return syscall.ECONNREFUSED.
const errConnectionRefused = windows.WSAECONNREFUSED

// notifyOnResize does nothing, because Windows has no signal for a resized console.
func notifyOnResize(chan<- os.Signal) {}

// editorCommand returns the command that opens a file in the user's editor. The editor setting may include arguments.
func editorCommand(file string) *exec.Cmd {
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "notepad")
	command := exec.Command("cmd")
	// cmd.exe has its own quoting rules, so the command line is passed verbatim.
	command.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /s /c "` + editor + ` "` + file + `""`}
	return command
}

// browserCommand returns the command that opens a URL in the user's browser.
func browserCommand(url string) *exec.Cmd {
	if browser := os.Getenv("BROWSER"); browser != "" {
		return exec.Command(browser, url)
	}
	return exec.Command("rundll32", "url.dll,FileProtocolHandler", url)
}

var peekNamedPipe = syscall.NewLazyDLL("kernel32.dll").NewProc("PeekNamedPipe")

// pipeHasData reports whether a pipe has unread data.
func pipeHasData(pipe *os.File) bool {
	var unread uint32
	succeeded, _, _ := peekNamedPipe.Call(pipe.Fd(), 0, 0, 0, uintptr(unsafe.Pointer(&unread)), 0)
	return succeeded != 0 && unread > 0
}
