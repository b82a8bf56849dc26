package offers

import (
	"strconv"
	"strings"

	"stadion/core"
)

// TargetTask is a task of the app that core.LabelBoundTo names (the target). Each launch of a bound app is tied to one
// such task.
type TargetTask struct {
	ID    core.TaskID
	Host  string // host name or IP address
	Ports []int  // in the order of the target's definition
}

// appendTargetEnv appends the variables that describe a target task. It appends nothing if the task is nil.
func appendTargetEnv(env []EnvVar, task *TargetTask) []EnvVar {
	if task == nil {
		return env
	}

	ports := make([]string, len(task.Ports))
	for n, port := range task.Ports {
		ports[n] = strconv.Itoa(port)
		env = append(env, EnvVar{Name: "STADION_BOUND_PORT" + strconv.Itoa(n), Value: ports[n]})
	}

	return append(env,
		EnvVar{Name: "STADION_BOUND_TASK_ID", Value: string(task.ID)},
		EnvVar{Name: "STADION_BOUND_HOST", Value: task.Host},
		EnvVar{Name: "STADION_BOUND_PORTS", Value: strings.Join(ports, ",")})
}
