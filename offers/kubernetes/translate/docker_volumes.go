package translate

import (
	"encoding/csv"
	"errors"
	"path"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// dockerVolumeName matches the names that Docker allows for volumes.
var dockerVolumeName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)

// addDockerVolume translates a volume parameter of the form [SOURCE:]PATH[:OPTIONS].
func (d *dockerRun) addDockerVolume(value string) error {
	parts := strings.Split(value, ":")
	switch len(parts) {
	case 1:
		return d.mountSource("", value, nil)
	case 2:
		return d.mountSource(parts[0], parts[1], nil)
	case 3:
		return d.mountSource(parts[0], parts[1], strings.Split(parts[2], ","))
	}
	return errors.New("the value must have the form [SOURCE:]PATH[:OPTIONS]")
}

// mountSource mounts a host path, a named volume, or an anonymous volume if the source is empty.
func (d *dockerRun) mountSource(source, target string, options []string) error {
	switch {
	case !path.IsAbs(target):
		return errors.New("the path in the container must be absolute")
	case source == "":
		d.mount(d.addEmptyDir("scratch", d.Name+target), target, "", false)
		d.warnOfChange("the volume at %s starts empty, whereas Docker copies the image's files into it", target)
	case path.IsAbs(source):
		d.mountHostPath(source, target, false)
	case dockerVolumeName.MatchString(source):
		d.mountExternal(parametersField+"."+d.current.Key, source, target, false)
	default:
		return errors.New("the source must be an absolute path or the name of a volume")
	}

	m := &d.VolumeMounts[len(d.VolumeMounts)-1]
	for _, option := range options {
		switch keyword(option) {
		case "ro":
			m.ReadOnly = true
		case "", "rw", "private", "rprivate", "nocopy", "cached", "consistent", "delegated":
		case "slave", "rslave":
			m.MountPropagation = new(corev1.MountPropagationHostToContainer)
		case "shared", "rshared":
			m.MountPropagation = new(corev1.MountPropagationBidirectional)
			d.needsPrivileged = append(d.needsPrivileged, d.current)
		case "z":
			d.warnOfChange("the files at %s are not relabeled for SELinux", target)
		default:
			return rejectionf("%q is not a valid volume option", option).withRemedy("remove it")
		}
	}
	return nil
}

// addTmpfs translates a tmpfs parameter of the form PATH[:OPTIONS].
func (d *dockerRun) addTmpfs(value string) error {
	target, options, _ := strings.Cut(value, ":")
	return d.mountTmpfs(target, strings.Split(options, ","))
}

func (d *dockerRun) mountTmpfs(target string, options []string) (err error) {
	if !path.IsAbs(target) {
		return errors.New("the path in the container must be absolute")
	}

	var size int64
	readOnly := false
	for _, option := range options {
		name, value, _ := strings.Cut(keyword(option), "=")
		switch name {
		case "", "exec", "suid", "dev":
		case "ro", "rw":
			readOnly = name == "ro"
		case "size":
			size, err = parseSize(value)
			if err != nil {
				return err
			}
		default:
			d.warnOfChange("%s is mounted without the option %s", target, option)
		}
	}

	d.mountMemoryVolume(d.Name, target, size)
	d.VolumeMounts[len(d.VolumeMounts)-1].ReadOnly = readOnly
	return nil
}

// addMount translates a mount parameter, which is a comma-separated list of KEY=VALUE pairs.
func (d *dockerRun) addMount(value string) error {
	fields, err := csv.NewReader(strings.NewReader(value)).Read()
	if err != nil {
		return errors.New("the value must be a comma-separated list of KEY=VALUE pairs")
	}

	kind := "volume"
	var source, target string
	var options []string
	for _, field := range fields {
		key, value, _ := strings.Cut(field, "=")
		switch strings.ToLower(key) {
		case "type":
			kind = keyword(value)
		case "source", "src":
			source = value
		case "target", "destination", "dst":
			target = value
		case "readonly", "ro":
			on, err := parseBool(value)
			if err != nil {
				return err
			}
			if on {
				options = append(options, "ro")
			}
		case "bind-propagation":
			options = append(options, value)
		case "tmpfs-size", "tmpfs-mode":
			options = append(options, field[len("tmpfs-"):])
		case "consistency", "volume-nocopy", "volume-label":
		case "volume-driver":
			d.warnOfChange("the volume driver %s is not used; the volume refers to a PersistentVolumeClaim", value)
		default:
			return errNoEquivalent("remove " + key)
		}
	}

	switch {
	case kind == "tmpfs":
		return d.mountTmpfs(target, options)
	case kind == "bind" && path.IsAbs(source), kind == "volume" && !path.IsAbs(source):
		return d.mountSource(source, target, options)
	}
	return errNoEquivalent("use the type bind with an absolute source, volume with a name, or tmpfs")
}

// addDevice translates a device parameter of the form SOURCE[:PATH][:PERMISSIONS]. Only a privileged container may open
// a device that is mounted from the node.
func (d *dockerRun) addDevice(value string) error {
	parts := strings.Split(value, ":")
	source, target := parts[0], parts[0]
	if len(parts) > 1 && path.IsAbs(parts[1]) {
		target = parts[1]
	}
	if !path.IsAbs(source) {
		return errNoEquivalent("give the absolute path of the device")
	}

	d.mountHostPath(source, target, false)
	d.needsPrivileged = append(d.needsPrivileged, d.current)
	return nil
}
