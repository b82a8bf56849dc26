package installation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"stadion/core/format"
)

// Each unit records why it has exited in a file, because systemd knows only the exit code, and the journal may be rotated or
// out of space. Setup creates the file and the unit overwrites it in place, which also works on a full disk.

const (
	// ExitsDir holds one file for each unit, with the name of the unit. Only root can create or rename files in it.
	ExitsDir = StateDir + "/exits"
	// ExitFileVariable is the environment variable that names a unit's file.
	ExitFileVariable = "STADION_EXIT_FILE"

	exitRecordBytes = 1024
	// exitMemory is how long a unit must run before its last exit is forgotten. It exceeds a server's wait for etcd.
	exitMemory = 30 * time.Second
)

// ExitRecord returns the contents of a unit's file for a reason, which is empty if there is none.
func ExitRecord(reason string) []byte {
	return []byte(strings.ReplaceAll(reason, "\n", " ") + strings.Repeat("\n", exitRecordBytes))[:exitRecordBytes]
}

// RecordExit records why this process is about to exit, or clears the record if reason is nil. It does nothing outside a unit.
// It ignores failures, because the reason is also logged.
func RecordExit(reason error) { writeExit(os.Getenv(ExitFileVariable), reason) }

func writeExit(path string, reason error) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer file.Close()

	text := ""
	if reason != nil {
		text = reason.Error()
	}
	_, _ = file.Write(ExitRecord(text))
}

// RecordCrashes makes a panic of this process appear in its unit's file, and clears the file once the process has proved to run.
func RecordCrashes() {
	file, err := os.OpenFile(os.Getenv(ExitFileVariable), os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer file.Close()
	_ = debug.SetCrashOutput(file, debug.CrashOptions{}) // The panic also goes to the log.
	time.AfterFunc(exitMemory, func() { RecordExit(nil) })
}

// exitHook records the log entry with which etcd terminates the process.
type exitHook struct{}

func (exitHook) OnWrite(entry *zapcore.CheckedEntry, fields []zap.Field) {
	reason := entry.Message
	for _, field := range fields {
		if field.Type == zapcore.ErrorType {
			reason += fmt.Sprint(": ", field.Interface)
		}
	}
	RecordExit(errors.New(reason))
	os.Exit(1)
}

// newEtcdLogger returns a logger like etcd's own, which also records fatal errors.
func newEtcdLogger() (*zap.Logger, error) {
	config := zap.NewProductionConfig()
	config.Level.SetLevel(zap.WarnLevel)
	config.EncoderConfig.EncodeTime = zapcore.ISO8601TimeEncoder
	return config.Build(zap.WithFatalHook(exitHook{}), zap.WithPanicHook(exitHook{}))
}

// UnitExit describes a unit that is not running or has exited recently.
type UnitExit struct {
	Name     string
	IsActive bool   // the unit has been started again
	Problem  string // sentences with the reason and the remedy
}

// InspectUnits returns the units of a server machine that are not running or have exited recently. It requires root.
func (l Layout) InspectUnits(ctx context.Context, m Machine) (exits []UnitExit) {
	units := []string{EtcdUnit, ServerUnit, MachineUnit}
	if m.HasGateway {
		units = append(units, GatewayUnit)
	}

	for _, unit := range units {
		err := Systemctl(ctx, "is-active", unit)
		exit := UnitExit{Name: unit, IsActive: err == nil}
		reason := l.ExitReason(ctx, unit)
		foreign := strings.Join(l.filesOfRoot(unit), " ")
		switch {
		case unit == EtcdUnit && !exit.IsActive && !l.Has(ExitsDir):
			exit.Problem = unit + " is stopped on this machine, and " + StateDir + " lacks its files. Check that its disk is mounted."
		case foreign != "":
			// The unit may have been unable to record its error.
			exit.Problem = fmt.Sprintf(`%s cannot write its files on this machine, because root owns them. Run "sudo chown -R %s: %s", `+
				`and then "sudo systemctl restart %[1]s".`, unit, unitFiles[unit].user, foreign)
		case reason != "":
			exit.Problem = fmt.Sprintf(`%s has exited on this machine: %s See "journalctl -u %[1]s".`, unit, format.Sentence(reason))
			if strings.Contains(reason, "raft log corrupted") {
				exit.Problem += ` The disk has lost data. Run "sudo stadion setup replace ` + m.Host + `" on another server.`
			} else if !exit.IsActive {
				exit.Problem += ` After fixing the cause, run "sudo systemctl start ` + unit + `".`
			}
		case !exit.IsActive:
			exit.Problem = unit + ` is stopped on this machine and has recorded no error. Run "sudo systemctl start ` + unit + `".`
		default:
			continue
		}
		exits = append(exits, exit)
	}
	return exits
}

// unitFiles holds the user and the data directory of each unit that does not run as root.
var unitFiles = map[string]struct{ user, dir string }{
	EtcdUnit:    {ServerUser, EtcdDir},
	ServerUnit:  {ServerUser, BackupDir},
	GatewayUnit: {GatewayUser, GatewayStateDir},
}

// filesOfRoot returns the files that a unit must write if only root can write its data directory, as after a copy with "cp -r".
func (l Layout) filesOfRoot(unit string) []string {
	files, hasUser := unitFiles[unit]
	if !hasUser {
		return nil
	}

	info, err := os.Stat(l.Path(files.dir))
	if err != nil {
		return nil
	}
	stat, hasOwner := info.Sys().(*syscall.Stat_t)
	if !hasOwner || stat.Uid != 0 || info.Mode()&0o022 != 0 {
		return nil
	}
	return []string{files.dir, ExitsDir + "/" + unit}
}

// ForgetExit clears the record of a unit's last exit, so that a later failure can be recognized. It ignores errors, which
// occur if the unit has never been started.
func (l Layout) ForgetExit(ctx context.Context, unit string) {
	_ = Systemctl(ctx, "reset-failed", unit)
	writeExit(l.Path(ExitsDir+"/"+unit), nil)
}

// RecordedExit returns the first line of a unit's file. It is empty if the binary has not reported an error.
func (l Layout) RecordedExit(unit string) string {
	file, err := os.Open(l.Path(ExitsDir + "/" + unit))
	if err != nil {
		return ""
	}
	defer file.Close()

	record, _ := io.ReadAll(io.LimitReader(file, exitRecordBytes))
	reason, _, _ := strings.Cut(string(record), "\n")
	return reason
}

// ExitReason returns the result of RecordedExit, or else a failure that only systemd has seen, such as "oom-kill".
func (l Layout) ExitReason(ctx context.Context, unit string) string {
	// A unit writes its record before it exits. Reading the record last therefore finds it for any exit that systemd has reported.
	output, err := exec.CommandContext(ctx, "systemctl", "show", "--property=Result", "--value", unit).Output()
	if reason := l.RecordedExit(unit); reason != "" {
		return reason
	}

	result := strings.TrimSpace(string(output))
	if err != nil || result == "" || result == "success" {
		return ""
	}
	return "its result in systemd is " + result
}
