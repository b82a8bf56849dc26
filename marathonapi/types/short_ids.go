package types

import (
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// ShortTaskID returns the short ID of a task's instance with the number of the launch, such as "3c735.2". The tasks of a pod share
// it. For a task ID without such a number, it returns only the short ID of the instance.
func ShortTaskID(task core.TaskID) string {
	name, err := core.ParseTaskID(task)
	if err != nil || name.Incarnation == 0 {
		return format.ShortID(task)
	}
	return format.ShortID(name.Instance) + "." + strconv.Itoa(name.Incarnation)
}

// IsShortTaskID reports whether ref consists of a short ID and the number of a launch.
func IsShortTaskID(ref string) bool {
	short, number, _ := strings.Cut(ref, ".")
	_, err := strconv.Atoi(number)
	return err == nil && format.IsShortID(short)
}
