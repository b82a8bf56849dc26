package faults

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"stadion/compat-tests/harness"
)

// clockInstructions is the part of Go's time.now for amd64 that loads the results of the kernel. Its first instruction loads the seconds
// of the wall clock into AX, and is as long as a jump.
const clockInstructions = "\x48\x8b\x44\x24\x10\x48\x8b\x7c\x24\x18\x48\x8b\x0c\x24\x48\x69\xc9\x00\xca\x9a\x3b"

// setServerClock sets the error of the wall clock in a machine's running server. The monotonic clock continues, as in a real step.
//
// Linux has no namespace for the wall clock, and libfaketime cannot affect a static binary. The function therefore patches the process:
// time.now jumps to the padding behind a function, adds the offset there, and jumps back.
func (c *cluster) setServerClock(m *machine, offset time.Duration) {
	const jumpBytes, detourBytes = 5, 16
	const addToAX, jump, padding = "\x48\x05", "\xe9", "\xcc"

	file, err := elf.Open(c.binary)
	harness.NoError(c.t, err)
	defer file.Close()
	text := file.Section(".text")
	code, err := text.Data()
	harness.NoError(c.t, err)

	load := bytes.Index(code, []byte(clockInstructions))
	detour := bytes.Index(code, bytes.Repeat([]byte(padding), detourBytes+1)) + 1 // The first byte may end an instruction.
	if load < 0 || detour == 0 {
		c.t.Fatal("time.now has other instructions in this build; adapt clockInstructions")
	}

	instruction := func(opcode string, operand int) []byte {
		return binary.LittleEndian.AppendUint32([]byte(opcode), uint32(operand))
	}
	patch := func(at int, instructions ...[]byte) {
		m.Run(fmt.Sprintf("echo %X | basenc --base16 -d | dd of=/proc/%s/mem bs=1 seek=%d conv=notrunc",
			slices.Concat(instructions...), m.mainPID("stadion"), text.Addr+uint64(at)))
	}

	m.signal("stadion", "STOP")
	patch(detour, code[load:load+jumpBytes], instruction(addToAX, int(offset.Seconds())),
		instruction(jump, load+jumpBytes-detour-detourBytes))
	patch(load, instruction(jump, detour-load-jumpBytes))
	m.signal("stadion", "CONT")
}
