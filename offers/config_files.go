package offers

import (
	"slices"

	"stadion/core"
)

// Mesos receives a configuration file as a secret volume, which its Docker containerizer does not support.
const (
	dockerConfigFileProblem = "configuration files in containers of the type DOCKER"
	dockerConfigFileRemedy  = "use the container type MESOS (ucr in a job), which runs the same image"
)

// hasDockerConfigFile reports whether a definition has a configuration file in a container of the type DOCKER.
func hasDockerConfigFile(spec core.RunSpec) bool {
	app, isApp := spec.(*core.App)
	if !isApp || app.Container == nil || app.Container.Type != "DOCKER" {
		return false
	}
	return slices.ContainsFunc(app.Container.Volumes, func(v core.AppVolume) bool { return v.Content != nil })
}

// unsupportedOnMesos lists the features of a definition that Mesos cannot provide, each with a remedy.
func unsupportedOnMesos(spec core.RunSpec) []string {
	if hasDockerConfigFile(spec) {
		return []string{dockerConfigFileProblem + "; " + dockerConfigFileRemedy}
	}
	return nil
}

// CheckConfigFiles returns a violation if the engine of a definition cannot mount its configuration files. A definition
// with a constraint on @engine passes, because its instances are placed only on the engines that support it.
func (c *Config) CheckConfigFiles(spec core.RunSpec) (v core.Violations) {
	if !hasDockerConfigFile(spec) {
		return nil
	}

	if engine, source := c.SelectEngine(spec); engine == core.Mesos && source != SourceConstraint {
		v.Add("/container/volumes", "Mesos does not support "+dockerConfigFileProblem+"; "+dockerConfigFileRemedy)
	}
	return v
}
