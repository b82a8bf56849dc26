package cli

import (
	"io"
	"os"
	"time"
)

const (
	// inputWait is the time that the preceding command of a pipeline has to write its first byte. The wait must be short,
	// because the stdin of many CI runners is a pipe that stays open and empty.
	inputWait         = 500 * time.Millisecond
	inputPollInterval = 20 * time.Millisecond
)

// awaitInput reports whether stdin has unread data, or receives data within inputWait.
func (c *invocation) awaitInput() bool {
	if !isPipe(c.in) {
		return hasPendingInput(c.in)
	}

	for deadline := time.Now().Add(inputWait); !hasPendingInput(c.in); {
		if time.Now().After(deadline) || c.sleep(inputPollInterval) != nil {
			return false
		}
	}
	return true
}

// isPipe reports whether an input is a pipe or a socket.
func isPipe(in io.Reader) bool {
	file, isFile := in.(*os.File)
	if !isFile {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0
}

// hasPendingInput reports whether a redirected input has unread data. It consumes nothing, because the data may be the rest
// of the calling shell's script. Keys that were typed in a terminal do not count.
func hasPendingInput(in io.Reader) bool {
	file, isFile := in.(*os.File)
	if !isFile {
		return false
	}
	if isPipe(file) {
		return pipeHasData(file)
	}

	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	offset, err := file.Seek(0, io.SeekCurrent)
	return err == nil && offset < info.Size()
}
