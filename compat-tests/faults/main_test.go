package faults

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"stadion/compat-tests/harness"
)

var (
	isLong      = flag.Bool("faults.long", false, "run the list of faults, which takes about an hour")
	clusters    = flag.Int("faults.clusters", 3, "number of faults that run at the same time, each in its own cluster")
	olderBinary = flag.String("faults.from", "", "absolute path of the older build for the faults upgrade and downgrade")
	logDir      = flag.String("faults.logs", "", "absolute path of a directory in which to save the logs of all machines")
)

const (
	// faultVariable holds the name of the fault in the copy of the test process that runs it.
	faultVariable = "STADION_TEST_FAULT"
	// figuresPrefix marks the line in which that copy reports its figures.
	figuresPrefix = "figures: "
)

// initScript is the first process of a fault's namespaces. When it exits, the kernel kills all other processes in them, and removes
// their mounts, temporary files and network devices. The script does not use exec, because it has to reap orphaned processes.
const initScript = `
ip link set lo up
mount -t tmpfs tmpfs "$TMPDIR"
"$@" &
wait $!
`

func TestMain(m *testing.M) {
	if name := os.Getenv(siteVariable); name != "" {
		fmt.Fprintln(os.Stderr, serveSite(name))
		os.Exit(1)
	}
	harness.Main(m)
}

func TestFaults(t *testing.T) {
	if name := os.Getenv(faultVariable); name != "" {
		measure(t, faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })])
		return
	}
	checkPrerequisites(t)

	// Unlike t.Parallel, the group starts the faults in the order of the list.
	var group errgroup.Group
	group.SetLimit(*clusters)
	lines := make([]string, len(faults))
	for i, f := range faults {
		group.Go(func() error {
			t.Run(f.name, func(t *testing.T) { lines[i] = runInNamespaces(t, f) })
			return nil
		})
	}
	_ = group.Wait() // The subtests report their own failures.

	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	if len(lines) > 1 {
		t.Log("all figures:\n" + strings.Join(lines, "\n"))
	}
}

func checkPrerequisites(t *testing.T) {
	if !*isLong {
		t.Skip("this test takes an hour; run it with -faults.long, or with make test-long LONG=faults")
	}
	if os.Getuid() != 0 {
		t.Fatal("only root can create the namespaces of the machines")
	}
	if *clusters < 1 {
		t.Fatalf("-faults.clusters is %d, but must be at least 1", *clusters)
	}

	cache, _ := os.UserCacheDir() // Without it, CoreDNS has to be in the PATH.
	t.Setenv("PATH", os.Getenv("PATH")+":"+cache+"/stadion/coredns/bin")
	for _, program := range []string{"ip", "iptables", "openssl", "curl", "coredns", "strace", "update-ca-certificates"} {
		harness.RequireProgram(t, program)
	}
}

// runInNamespaces runs a fault in a copy of the test process, and returns its line of figures.
func runInNamespaces(t *testing.T, f fault) string {
	if f.startsFromOlderBuild && *olderBinary == "" {
		t.Skip("this fault needs an older build; pass it with -faults.from")
	}
	self, err := os.Executable()
	harness.NoError(t, err)

	cmd := exec.Command("unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", initScript, "init",
		self, "-test.run=^TestFaults$", "-test.timeout=20m", "-faults.from="+*olderBinary, "-faults.logs="+*logDir)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"),
		"TMPDIR=" + t.TempDir(),
		harness.BinaryVariable + "=" + harness.Binary(t),
		faultVariable + "=" + f.name,
	}
	// Linux can divide the CPU time by session, and each unit of a machine has its own. The load needs such a share too.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	output, err := cmd.CombinedOutput()

	figures := "no figures"
	match := regexp.MustCompile("(?m)^" + figuresPrefix + "(.*)").FindSubmatch(output)
	if match != nil {
		figures = string(match[1])
	}
	verdict := "ok  "
	if err != nil || match == nil {
		verdict = "FAIL"
		t.Errorf("the fault's process returned %v:\n%s", err, output)
	}

	line := fmt.Sprintf("%s %s: %s", verdict, f.name, figures)
	t.Log(line)
	return line
}
