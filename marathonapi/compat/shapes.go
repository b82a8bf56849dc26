package compat

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// The functions in this file change an object from the shape of 1.11 to the shape of the translator's version.

// app translates an app together with its embedded tasks and statistics.
func (t *Translator) app(app *object) {
	hideFields(app, appFields, t.Version)
	if t.Version.Before(core.Compat1_9) {
		app.rename("tasksStats", "taskStats")
		app.filter("tasks", t.translateListedTask)
	}
	if t.Version == core.Compat1_4 {
		appAs14(app)
	}
}

// createdApp translates the response to POST /v2/apps, which had an empty list of tasks before 1.9.
func (t *Translator) createdApp(app *object) {
	if t.Version.Before(core.Compat1_9) {
		app.setDefault(emptyList, "tasks")
	}
	t.app(app)
}

// appAs14 converts an app to the form of 1.4. It restores the fields that 1.5 replaced, and adds the empty fields that
// later releases omit.
func appAs14(app *object) {
	networksAs14(app)
	app.edit("healthChecks", healthCheckAs14)
	app.edit("portDefinitions", func(port *object) { port.setDefault(emptyObject, "labels") })
	app.edit("container", func(container *object) {
		if container.str("type") == containerTypeMesos {
			container.edit("docker", func(docker *object) {
				docker.remove("parameters", "privileged")
				docker.setDefault(null, "credential")
			})
		}
		container.edit("volumes", func(volume *object) {
			volume.edit("external", func(external *object) { external.setDefault(emptyObject, "options") })
		})
	})

	app.set("uris", pluck(parseObjects(app.get("fetch")), "uri"))
	app.setDefault(null, "cmd", "args", "user", "container", "ipAddress", "residency", "taskKillGracePeriodSeconds")
	app.setDefault(emptyList, "constraints", "fetch", "storeUrls", "healthChecks", "readinessChecks", "dependencies")
	app.setDefault(emptyObject, "env", "secrets")
}

// healthCheckAs14 removes the delaySeconds field from a health check that Marathon runs itself.
func healthCheckAs14(check *object) {
	if (core.HealthCheck{Protocol: check.str("protocol")}).IsRunByServer() {
		check.remove("delaySeconds")
	}
}

// translateListedTask translates a task and reports whether the release would include it in a task list. Before 1.8, an instance
// without volumes was removed when its task terminated. An instance with volumes was kept, and its task was shown as
// TASK_STAGING.
func (t *Translator) translateListedTask(task *object) bool {
	if t.Version.Before(core.Compat1_8) && isTerminal(core.TaskState(task.str("state"))) {
		if task.isEmpty("localVolumes") {
			return false
		}
		task.set("state", strconv.Quote(string(core.TaskStaging)))
	}
	t.task(task)
	return true
}

func isTerminal(state core.TaskState) bool {
	return slices.Contains([]core.TaskState{core.TaskFinished, core.TaskFailed, core.TaskKilled, core.TaskError,
		core.TaskDropped, core.TaskGone, core.TaskGoneByOperator, core.TaskUnknown}, state)
}

func (t *Translator) task(task *object) {
	if t.Version.Before(core.Compat1_9) {
		task.remove("role")
	}
	if t.Version.Before(core.Compat1_8) {
		task.remove("checkResult")
	}
	if t.Version.AtLeast(core.Compat1_6) {
		return
	}

	task.remove("region", "zone")
	task.removeEmpty("healthCheckResults", "servicePorts", "localVolumes", "ipAddresses")
	if task.get("version") != "" { // Only active tasks have a version.
		task.setDefault(null, "startedAt")
	} else {
		task.removeEmpty("ports")
	}
	task.edit("healthCheckResults", func(result *object) {
		result.setDefault(null, "firstSuccess", "lastFailure", "lastSuccess", "lastFailureCause")
		id := strings.TrimSuffix(strings.TrimPrefix(result.str("instanceId"), "instance ["), "]")
		result.set("instanceId", encode(id))
	})
}

func (t *Translator) pod(pod *object) {
	hideFields(pod, podFields, t.Version)
	if t.Version == core.Compat1_4 {
		podAs14(pod)
	} else if t.Version.Before(core.Compat1_9) {
		pod.edit("scheduling", func(scheduling *object) { scheduling.removeEmpty("placement") })
	}
}

// podAs14 adds the empty fields that later releases omit.
func podAs14(pod *object) {
	pod.setDefault(emptyObject, "labels", "environment", "secrets")
	pod.setDefault(emptyList, "volumes", "networks")
	pod.edit("networks", func(network *object) { network.setDefault(emptyObject, "labels") })
	pod.edit("containers", func(container *object) {
		container.setDefault(emptyObject, "environment", "labels")
		container.setDefault(emptyList, "endpoints", "volumeMounts", "artifacts")
		container.edit("endpoints", func(endpoint *object) {
			endpoint.setDefault(emptyList, "protocol")
			endpoint.setDefault(emptyObject, "labels")
		})
	})
	pod.edit("scheduling", func(scheduling *object) {
		scheduling.setDefault(emptyObject, "placement")
		scheduling.edit("placement", func(placement *object) {
			placement.setDefault(emptyList, "constraints", "acceptedResourceRoles")
		})
	})
}

func (t *Translator) podStatus(status *object) {
	status.edit("spec", t.pod)
	status.filter("instances", func(instance *object) bool {
		if t.Version.Before(core.Compat1_8) && isWaitingForLaunch(*instance) {
			return false
		}
		t.podInstance(instance)
		return true
	})
}

// isWaitingForLaunch reports whether a pod instance has neither a live container nor a volume. Such instances did not
// exist before 1.8.
func isWaitingForLaunch(instance object) bool {
	isLive := func(container object) bool { return !isTerminal(core.TaskState(container.str("status"))) }
	return instance.isEmpty("localVolumes") &&
		(instance.isEmpty("agentHostname") || !slices.ContainsFunc(parseObjects(instance.get("containers")), isLive))
}

func (t *Translator) podInstance(instance *object) {
	// Before 1.8, a stopped instance with volumes was a reservation that waited for its next launch.
	if t.Version.Before(core.Compat1_8) && instance.str("status") == "TERMINAL" && !instance.isEmpty("localVolumes") {
		instance.set("status", encode("PENDING"))
		instance.edit("containers", func(container *object) { container.set("status", encode(core.TaskStaging)) })
	}

	if t.Version.Before(core.Compat1_9) {
		instance.remove("role")
	}
	if t.Version.Before(core.Compat1_6) {
		instance.remove("localVolumes", "agentRegion", "agentZone")
	}
}

func (t *Translator) queueItem(item *object) {
	if t.Version.Before(core.Compat1_9) {
		item.remove("role")
	}

	item.edit("pod", t.pod)
	item.edit("app", func(app *object) {
		hideFields(app, appFields, t.Version)
		if t.Version == core.Compat1_4 { // The queue of 1.4 already omitted empty fields, so appAs14 is not needed.
			networksAs14(app)
			app.remove("ports")
		}
	})

	item.edit("processedOffersSummary", func(summary *object) {
		summary.filter("rejectSummaryLastOffers", t.knowsRejectReason)
		summary.filter("rejectSummaryLaunchAttempt", t.knowsRejectReason)
	})
}

// knowsRejectReason reports whether a row of an offer summary has a reject reason that exists in the client's release.
func (t *Translator) knowsRejectReason(row *object) bool {
	switch row.str("reason") {
	case "DeclinedScarceResources":
		return t.Version.AtLeast(core.Compat1_5)
	case "AgentMaintenance":
		return t.Version.AtLeast(core.Compat1_6)
	}
	return true
}

func (t *Translator) info(info *object) {
	info.set("version", encode(releases[t.Version]))
	if t.Version == core.Compat1_4 {
		info.setDefault(null, "event_subscriber")
	}

	info.edit("marathon_config", func(config *object) {
		if t.Version.Before(core.Compat1_9) {
			config.remove("new_group_enforce_role")
			config.setDefault("true", "revive_offers_for_new_apps")
			config.setDefault("3", "revive_offers_repetitions")
		}
		if t.Version.Before(core.Compat1_7) {
			config.remove("maintenance_mode")
		}
		if t.Version.Before(core.Compat1_5) {
			config.remove("mesos_bridge_name")
		}
	})
}
