package mesos

import (
	"maps"
	"slices"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/offers"
)

// addSecrets adds the secret values of a launch to the Mesos tasks in op.
func addSecrets(op *mesos.Offer_Operation, launch *offers.Operation) {
	if len(launch.Secrets) == 0 || launch.FetchesVariables {
		return
	}

	tasks := op.GetLaunch().GetTaskInfos()
	if op.LaunchGroup != nil {
		tasks = op.LaunchGroup.TaskGroup.Tasks
	}

	for i, uses := range offers.SecretsByContainer(launch.Spec) {
		command, container := tasks[i].Command, tasks[i].Container
		if executor := tasks[i].Executor; executor != nil {
			command, container = executor.Command, executor.Container
		}

		isDocker := container.GetDocker() != nil
		for _, name := range slices.Sorted(maps.Keys(uses.Variables)) {
			setSecretVariable(command, name, launch.Secrets[uses.Variables[name]], isDocker)
		}
		if isDocker {
			continue // The agent downloads the volumes. See offers.DockerFiles.
		}

		for _, m := range uses.Mounts {
			container.Volumes = append(container.Volumes, mesos.Volume{
				ContainerPath: m.Path,
				Mode:          mesos.RO.Enum(),
				Source:        &mesos.Volume_Source{Type: mesos.Volume_Source_SECRET, Secret: secretValue(launch.Secrets[m.Secret])},
			})
		}
		if image := container.GetMesos().GetImage().GetDocker(); image.GetConfig() != nil {
			image.Config = secretValue(launch.Secrets[image.Config.Reference.Name])
		}
	}
}

// setSecretVariable sets an environment variable of a command to a secret value. A DOCKER container gets a plain
// variable, because the Docker containerizer does not support variables of type SECRET.
func setSecretVariable(command *mesos.CommandInfo, name string, value []byte, isDocker bool) {
	variable := mesos.Environment_Variable{Name: name, Type: mesos.Environment_Variable_SECRET.Enum(), Secret: secretValue(value)}
	if isDocker {
		variable = mesos.Environment_Variable{Name: name, Type: valueVariableType, Value: new(string(value))}
	}

	env := command.Environment // never nil, because every task has generated variables
	env.Variables = slices.DeleteFunc(env.Variables, func(v mesos.Environment_Variable) bool { return v.Name == name })
	env.Variables = append(env.Variables, variable)
}

func secretValue(data []byte) *mesos.Secret {
	// The Data field is required, so it must not be nil even if the value is empty.
	return &mesos.Secret{Type: mesos.Secret_VALUE, Value: &mesos.Secret_Value{Data: append([]byte{}, data...)}}
}
