package store

import (
	"errors"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// jobTable is a table whose rows stand as JSON under its name and their key. check finds what the machine could not
// work with.
func jobTable[T any](name state.Table, check func(v *T, key string) error) table {
	return table{name, string(name) + "/", asItIs, nil,
		func(key string, raw []byte) (state.Write, unknownFields, error) {
			v, ex, err := decoded[T](raw)
			if err == nil && check != nil {
				err = check(v, key)
			}
			return state.Write{Table: name, Key: key, Value: v}, ex, err
		}}
}

func checkJob(j *core.Job, key string) error {
	if workflow := j.Key.Dialect() == core.Workflows; workflow != (j.Workflow != nil) || workflow == (j.Task != nil) {
		return errors.New("the job has nothing to run")
	}
	key, _, _ = strings.Cut(key, "@")
	return same(nil, string(j.Key), key)
}

func checkRun(r *core.Run, key string) error { return same(nil, r.Key(), key) }

func checkStep(s *core.StepRun, key string) error { return same(nil, s.Key(), key) }

// pathOfRun is the path of the run that a key names, if it names one.
func pathOfRun(key string) core.PathID {
	if parts := strings.Split(key, "/"); len(parts) == 4 && parts[0] == string(state.TableRun) {
		return core.Dialect(parts[1]).Key(parts[2]).RunPath(parts[3])
	}
	return ""
}
