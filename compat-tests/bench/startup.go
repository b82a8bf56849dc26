package main

import (
	"fmt"
	"os/exec"
)

// startsPerRound is the number of times that each program is started in one round.
const startsPerRound = 10

// compareStart compares the CPU time of a command that needs no server with that of Nomad's.
func (b *bench) compareStart() error {
	nomad, err := exec.LookPath("nomad")
	if err != nil {
		return fmt.Errorf("find Nomad: %w", err)
	}

	seconds := map[string][]float64{}
	for range startsPerRound * b.rounds {
		for _, program := range []string{binary(), nomad} {
			command := exec.Command(program, "version")
			if err := command.Run(); err != nil {
				return fmt.Errorf("run %s: %w", program, err)
			}
			seconds[program] = append(seconds[program], (command.ProcessState.UserTime() + command.ProcessState.SystemTime()).Seconds())
		}
	}

	own, other := seconds[binary()], seconds[nomad]
	b.record("start-cpu-nomad", fmt.Sprintf("%.0f ms versus %.0f ms", 1000*median(own), 1000*median(other)), ratios(own, other)...)
	return nil
}
