package agent

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

const (
	// defaultPath is the PATH for a task that does not set its own.
	defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	// executorShutdownGrace is the shutdown grace period passed to executors, in Mesos duration syntax.
	executorShutdownGrace = "5secs"
	stdoutName            = "stdout"
	stderrName            = "stderr"
)

// errUnknownUser means that the task's user does not exist on this machine.
var errUnknownUser = errors.New("no such user")

// errMissingValue means that a command specifies neither a shell command nor an executable.
var errMissingValue = errors.New("the command has no value")

// account is the user that a task runs as. The zero value means that the task runs as the user of this process.
type account struct {
	switchUser bool
	uid, gid   uint32
	groups     []uint32
}

// lookupAccount returns the account and name of the command's user, which defaults to the framework's user. It returns
// the zero account if SwitchUser is off, if this process already runs as that user, or if this process is not root.
func (a *Agent) lookupAccount(fw mesos.FrameworkInfo, cmd *mesos.CommandInfo) (account, string, error) {
	if !a.cfg.SwitchUser {
		return account{}, "", nil
	}

	name := fw.User
	if cmd != nil && cmd.User != nil {
		name = *cmd.User
	}
	if name == "" {
		return account{}, "", nil
	}

	u, err := user.Lookup(name)
	if err != nil {
		return account{}, name, fmt.Errorf("%w: %w", errUnknownUser, err)
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return account{}, name, fmt.Errorf("user id of %s: %w", name, err)
	}
	if euid := os.Geteuid(); euid != 0 || int(uid) == euid {
		return account{}, name, nil
	}

	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		return account{}, name, fmt.Errorf("group id of %s: %w", name, err)
	}
	acc := account{switchUser: true, uid: uint32(uid), gid: uint32(gid)}

	ids, err := u.GroupIds()
	if err != nil {
		return account{}, name, fmt.Errorf("groups of %s: %w", name, err)
	}
	for _, id := range ids {
		if g, err := strconv.ParseUint(id, 10, 32); err == nil {
			acc.groups = append(acc.groups, uint32(g))
		}
	}
	return acc, name, nil
}

// chownTree recursively changes the owner of dir to the account, without following symbolic links.
func (acc account) chownTree(dir string) error {
	if !acc.switchUser {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, int(acc.uid), int(acc.gid))
	})
}

// commandSpec builds the process spec for a CommandInfo. The process runs in dir, and its environment is the base
// environment plus the command's variables. Its output goes to the stdout and stderr files in dir.
func commandSpec(cmd *mesos.CommandInfo, dir string, base []string, acc account) (processSpec, error) {
	env, err := withVariables(base, cmd.GetEnvironment())
	if err != nil {
		return processSpec{}, err
	}

	spec := processSpec{
		Env:        env,
		Dir:        dir,
		Stdout:     filepath.Join(dir, stdoutName),
		Stderr:     filepath.Join(dir, stderrName),
		SwitchUser: acc.switchUser,
		UID:        acc.uid,
		GID:        acc.gid,
		Groups:     acc.groups,
	}

	switch {
	case cmd == nil || cmd.Value == nil:
		return missingValueSpec(spec, cmd.GetShell()), errMissingValue
	case cmd.GetShell():
		spec.Path = "/bin/sh"
		spec.Args = []string{"sh", "-c", *cmd.Value}
	default:
		spec.Path = lookPath(*cmd.Value, env)
		spec.Args = cmd.Arguments
		if len(spec.Args) == 0 {
			spec.Args = []string{*cmd.Value}
		}
	}
	return spec, nil
}

// missingValueSpec returns the process spec for a CommandInfo whose value field is unset. The process prints an error
// and fails, as with the Mesos containerizer. Only tasks in a group run this process. A command task without a value is
// reported as failed without starting a process.
func missingValueSpec(spec processSpec, shell bool) processSpec {
	field := "Executable path"
	if shell {
		field = "Shell command"
	}
	spec.Path = "/bin/sh"
	spec.Args = []string{"sh", "-c", "echo " + field + " is not specified >&2; exit 1"}
	return spec
}

// baseEnvironment returns the task's environment without the variables of its command. Command tasks and custom
// executors get the variables that a Mesos agent passes to executors. Tasks in a group get only a subset of those
// variables.
func (t *task) baseEnvironment() []string {
	env := []string{"MESOS_SANDBOX=" + t.sandbox, "PATH=" + defaultPath}
	if t.custom == nil {
		env = append(env, "MESOS_ALLOCATION_ROLE="+t.role())
	}

	ip := t.agent.cfg.IP
	if t.group != nil {
		if ip != "" {
			env = append(env, "MESOS_CONTAINER_IP="+ip)
		}
		return env
	}

	env = append(env,
		"MESOS_DIRECTORY="+t.sandbox,
		"MESOS_EXECUTOR_ID="+t.executorID(),
		"MESOS_FRAMEWORK_ID="+t.frameworkID,
		"MESOS_SLAVE_ID="+t.agentID,
		"MESOS_CHECKPOINT="+zeroOrOne(t.usesCheckpointing()),
		"MESOS_HTTP_COMMAND_EXECUTOR=0",
		"MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD="+executorShutdownGrace,
		"LIBPROCESS_PORT=0",
	)

	if t.usesCheckpointing() {
		env = append(env, "MESOS_RECOVERY_TIMEOUT=15mins", "MESOS_SUBSCRIPTION_BACKOFF_MAX=2secs")
	}
	if ip != "" {
		env = append(env, "LIBPROCESS_IP="+ip)
	}
	return env
}

// role returns the role to which the task's resources are allocated.
func (t *task) role() string {
	for i := range t.info.Resources {
		if a := t.info.Resources[i].AllocationInfo; a != nil {
			return a.GetRole()
		}
	}
	return "*"
}

func zeroOrOne(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// withVariables returns a copy of the base environment with the variables of env added or overridden. It returns an
// error if a secret is given by reference instead of by value.
func withVariables(base []string, env *mesos.Environment) ([]string, error) {
	out := append([]string(nil), base...)
	index := make(map[string]int, len(out))
	for i, kv := range out {
		name, _, _ := strings.Cut(kv, "=")
		index[name] = i
	}

	for _, v := range env.GetVariables() {
		value := v.GetValue()
		if v.GetType() == mesos.Environment_Variable_SECRET {
			if v.Secret == nil || v.Secret.Value == nil {
				return nil, fmt.Errorf("environment variable %s: this agent cannot resolve secret references", v.Name)
			}
			value = string(v.Secret.Value.Data)
		}
		if i, ok := index[v.Name]; ok {
			out[i] = v.Name + "=" + value
			continue
		}
		index[v.Name] = len(out)
		out = append(out, v.Name+"="+value)
	}
	return out, nil
}
