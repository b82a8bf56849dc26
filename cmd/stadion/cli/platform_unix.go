//go:build unix

package cli

import (
	"cmp"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// keyboardDevice is the file that reads from the terminal even if stdin is redirected.
const keyboardDevice = "/dev/tty"

// errConnectionRefused is the error for a closed port.
const errConnectionRefused = syscall.ECONNREFUSED

// notifyOnResize sends a signal to the channel whenever the terminal is resized.
func notifyOnResize(signals chan<- os.Signal) { signal.Notify(signals, syscall.SIGWINCH) }

// editorCommand returns the command that opens a file in the user's editor. The editor setting may include arguments.
func editorCommand(file string) *exec.Cmd {
	return exec.Command("sh", "-c", cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")+` "$0"`, file)
}

// browserCommand returns the command that opens a URL in the user's browser.
func browserCommand(url string) *exec.Cmd {
	opener := "xdg-open"
	if runtime.GOOS == "darwin" {
		opener = "open"
	}
	return exec.Command(cmp.Or(os.Getenv("BROWSER"), opener), url)
}

// pipeHasData reports whether a pipe or socket has unread data.
func pipeHasData(pipe *os.File) bool {
	// Package unix does not define the request FIONREAD.
	const linuxFIONREAD, bsdFIONREAD = 0x541b, 0x4004667f
	request := uint(bsdFIONREAD)
	if runtime.GOOS == "linux" {
		request = linuxFIONREAD
	}

	unread, err := unix.IoctlGetInt(int(pipe.Fd()), request)
	return err == nil && unread != 0
}
