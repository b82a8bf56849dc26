package cli

import (
	"cmp"
	"maps"
	"net/http"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// Data is copied into a PersistentVolumeClaim through a temporary app, called the copy app. Its instances do nothing
// but wait for the CLI to run commands in them. Using an app has two advantages. The scheduler places the claims on
// nodes where it could also place the original app, and the CLI needs no access to Kubernetes.
const (
	copyAppSuffix    = ".copy"
	labelCopyOf      = "stadion-copy-of" // marks a copy app; the value is the ID of the original
	defaultCopyImage = "busybox"
	minCopyMemory    = 64 // MiB
	claimMountPath   = "/claim"
	kubernetesEngine = "kubernetes"
	copyAppTimeout   = 5 * time.Minute // default time for a copy app to start or stop
)

func copyAppID(original core.PathID) core.PathID { return original + copyAppSuffix }

// newCopyApp returns the parts of a copy app's definition that do not depend on its volumes.
func newCopyApp(spec core.RunSpec, instances int) map[string]any {
	app := map[string]any{
		"id":        copyAppID(spec.SpecID()),
		"instances": instances,
		"role":      spec.SpecRole(),
		"user":      "root",
		"cmd":       "trap exit TERM; sleep 2147483647 & wait",
		"cpus":      0.1,
		"mem":       minCopyMemory,
		"networks":  []core.Network{{Mode: core.NetworkBridge}},
		"labels": map[string]string{
			labelCopyOf:         string(spec.SpecID()),
			offers.LabelEngine:  kubernetesEngine,
			core.LabelService:   core.ServiceNone,
			"STADION_KEEP_NODE": "true",
		},
	}

	w := core.WorkloadOf(spec)
	if len(w.Constraints) > 0 {
		app["constraints"] = w.Constraints
	}
	if len(w.AcceptedRoles) > 0 {
		app["acceptedResourceRoles"] = w.AcceptedRoles
	}
	return app
}

// newResidentCopyApp returns a copy app that reserves the same volumes, resources and host ports as the given spec.
// After the copy, the spec can therefore take over the copy app's reservations and launch on them.
func newResidentCopyApp(spec core.RunSpec, instances int, image string) map[string]any {
	app := newCopyApp(spec, instances)
	resources := core.RequestedResources(spec)
	app["cpus"] = resources.CPUs
	app["mem"] = max(resources.Mem, minCopyMemory)
	app["disk"] = resources.Disk
	app["gpus"] = resources.GPUs

	var volumes []core.AppVolume
	for _, v := range core.PersistentVolumes(spec) {
		persistent := *v.PersistentVolume
		// Use an empty list, because a nil slice would be encoded as null.
		persistent.Constraints = append([]core.Constraint{}, v.Constraints...)
		volumes = append(volumes, core.AppVolume{ContainerPath: v.Name, Mode: "RW", Persistent: &persistent})
	}

	ports := []map[string]int{}
	for n, port := range core.HostPorts(spec) {
		if port != core.NoHostPort {
			ports = append(ports, map[string]int{"containerPort": n + 1, "hostPort": port})
		}
	}

	app["container"] = map[string]any{
		"type":         "MESOS",
		"docker":       map[string]string{"image": image},
		"volumes":      volumes,
		"portMappings": ports,
	}
	return app
}

// newClaimCopyApp returns a copy app that mounts an existing claim at claimMountPath. It mounts the claim with a Docker
// parameter instead of an external volume. Only one app may declare a given external volume, and the original app may
// already do so.
func newClaimCopyApp(spec core.RunSpec, claim, image string) map[string]any {
	app := newCopyApp(spec, 1)
	app["container"] = map[string]any{
		"type":         "DOCKER",
		"portMappings": []any{},
		"docker": map[string]any{
			"image":      image,
			"parameters": []core.Parameter{{Key: "volume", Value: claim + ":" + claimMountPath}},
		},
	}
	return app
}

// hasCopyApp reports whether the copy app of a spec exists. It returns an error if an unrelated app has that ID.
func (c *invocation) hasCopyApp(original core.PathID) (bool, error) {
	app, err := c.api.App(c.ctx, copyAppID(original))
	switch {
	case isNotFound(err):
		return false, nil
	case err != nil:
		return false, err
	case app.Labels[labelCopyOf] != string(original):
		return false, exitErrorf(exitUsage, "The copy needs the ID %s for a temporary app, but another app has it. "+
			"Rename that app.", app.ID)
	}
	return true, nil
}

// deployCopyApp creates or updates the copy app of a spec and waits for the deployment. It returns the running instances.
func (c *invocation) deployCopyApp(o *copyOptions, original core.PathID,
	definition map[string]any) ([]core.InstanceID, error) {
	exists, err := c.hasCopyApp(original)
	if err != nil {
		return nil, err
	}

	id := copyAppID(original)
	// Create the app with 0 instances, so that its engine can be set before any instance starts. The app could
	// otherwise inherit a different engine from its group.
	if !exists {
		suspended := maps.Clone(definition)
		suspended["instances"] = 0
		if err := c.api.Do(c.ctx, http.MethodPut, urlPath("/v2/apps", id)+"?force=true", suspended, nil); err != nil {
			return nil, err
		}
	}

	if err := c.storeEngine(id, kubernetesEngine); err != nil {
		return nil, err
	}
	if err := c.api.Do(c.ctx, http.MethodPut, urlPath("/v2/apps", id)+"?force=true", definition, nil); err != nil {
		return nil, err
	}

	for deadline := time.Now().Add(cmp.Or(o.timeout, copyAppTimeout)); ; {
		app, err := c.api.App(c.ctx, id, "app.tasks", "app.deployments")
		if err != nil {
			return nil, err
		}
		if running := runningInstances(app.Tasks); len(app.Deployments) == 0 && len(running) == app.Instances {
			return running, nil
		}

		if time.Now().After(deadline) {
			return nil, exitErrorf(exitTimeout, "Timed out waiting for the temporary app %s. The data of %s is unchanged.",
				id, original).withHint("Find the cause, and then run the command again: %s", c.commandf("why %s", id))
		}
		if err := c.sleep(time.Second / 2); err != nil {
			return nil, err
		}
	}
}

func runningInstances(tasks []types.Task) (ids []core.InstanceID) {
	for _, t := range tasks {
		if name, err := core.ParseTaskID(t.ID); err == nil && t.State == string(core.TaskRunning) {
			ids = append(ids, name.Instance)
		}
	}
	return ids
}

// deleteCopyApp deletes the copy app of a spec if it exists, together with the persistent volumes that it still has.
func (c *invocation) deleteCopyApp(original core.PathID) error {
	exists, err := c.hasCopyApp(original)
	if !exists {
		return err
	}
	return c.api.Do(c.ctx, http.MethodDelete, urlPath("/v2/apps", copyAppID(original))+"?force=true", nil, nil)
}
