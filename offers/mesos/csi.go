package mesos

import (
	"fmt"

	"stadion/offers"

	"google.golang.org/protobuf/encoding/protowire"
)

// mesos-go does not support CSI volumes, because its Volume.Source.Type enum ends at SECRET. A CSI volume is therefore
// encoded by hand. The volume's source gets the type csiVolume, and the encoded bytes are temporarily stored in the
// source's DockerVolume.Driver field. After mesos-go has encoded the call, relocateCSI moves the bytes to the correct
// field.
const (
	csiVolume      = 5 // Volume.Source.Type CSI_VOLUME
	csiVolumeField = 6 // Volume.Source.csi_volume
)

// csiPaths lists the field numbers that lead from a Call to each Volume.Source that may hold a CSI volume.
var csiPaths = [][]protowire.Number{
	{4, 2, 2, 1, 9, 2, 5},     // accept.operations.launch.task_infos.container.volumes.source
	{4, 2, 2, 1, 5, 11, 2, 5}, // … .task_infos.executor.container.volumes.source
	{4, 2, 7, 1, 11, 2, 5},    // … .launch_group.executor.container.volumes.source
	{4, 2, 7, 2, 1, 9, 2, 5},  // … .launch_group.task_group.tasks.container.volumes.source
}

// relocateCSI moves the hand-encoded CSI volumes in an encoded Call to the field in which Mesos expects them.
func relocateCSI(call []byte) (_ []byte, err error) {
	for _, path := range csiPaths {
		if call, err = rewriteNested(call, path, rewriteCSISource); err != nil {
			return nil, err
		}
	}
	return call, nil
}

func rewriteCSISource(m message) ([]byte, error) {
	var kind, docker, f field
	for rest := m; ; {
		ok, err := rest.next(&f)
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}

		switch f.num {
		case 1:
			kind = f
		case 2:
			docker = f
		}
	}

	if kind.val != csiVolume {
		return m, nil
	}
	csi, err := idValue(docker.data)
	if err != nil {
		return nil, err
	}
	return appendBytes(appendVarint(nil, 1, csiVolume), csiVolumeField, csi), nil
}

var csiAccessModes = map[string]uint64{
	"SINGLE_NODE_WRITER": 1, "SINGLE_NODE_READER_ONLY": 2, "MULTI_NODE_READER_ONLY": 3,
	"MULTI_NODE_SINGLE_WRITER": 4, "MULTI_NODE_MULTI_WRITER": 5,
}

// encodeCSI encodes a Volume.Source.CSIVolume with static provisioning. It uses the field numbers of the Mesos 1.11
// release. Marathon's copy of mesos.proto has different numbers, because it has an extra "readonly" field. The Mesos
// release has no such field and uses the volume's mode to decide whether the volume is read-only.
func encodeCSI(v *offers.CSIVolume) ([]byte, error) {
	mode, ok := csiAccessModes[v.AccessMode]
	if !ok {
		return nil, fmt.Errorf("CSI volume %s: unknown access mode %q", v.VolumeID, v.AccessMode)
	}

	var capability []byte
	switch v.AccessType {
	case "block":
		capability = appendBytes(nil, 1, "")
	case "mount":
		var mount []byte
		if v.FSType != "" {
			mount = appendBytes(mount, 1, v.FSType)
		}
		for _, flag := range v.MountFlags {
			mount = appendBytes(mount, 2, flag)
		}
		capability = appendBytes(nil, 2, mount)
	default:
		return nil, fmt.Errorf("CSI volume %s: unknown access type %q", v.VolumeID, v.AccessType)
	}
	capability = appendBytes(capability, 3, appendVarint(nil, 1, mode))

	static := appendBytes(nil, 1, v.VolumeID)
	static = appendBytes(static, 2, capability)
	static = appendSecrets(static, 3, v.NodeStageSecrets)
	static = appendSecrets(static, 4, v.NodePublishSecrets)
	for _, l := range v.Context {
		static = appendBytes(static, 5, appendBytes(appendBytes(nil, 1, l.Key), 2, l.Value))
	}
	return appendBytes(appendBytes(nil, 1, v.Plugin), 2, static), nil
}

// appendSecrets appends a map<string, Secret> field. Each secret is encoded as a reference by name.
func appendSecrets(b []byte, num protowire.Number, secrets []offers.Label) []byte {
	for _, l := range secrets {
		secret := appendVarint(nil, 1, 1) // type REFERENCE
		secret = appendBytes(secret, 2, appendBytes(nil, 1, l.Value))
		b = appendBytes(b, num, appendBytes(appendBytes(nil, 1, l.Key), 2, secret))
	}
	return b
}
