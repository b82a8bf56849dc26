package mesos

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"
	"google.golang.org/protobuf/encoding/protowire"

	"stadion/core"
	"stadion/offers"
)

// The tests in this file compare our protobuf code with the field numbers of the released Mesos 1.11 library.
const schemaFile = "../../compat-tests/recorded/behavior/mesos-fields.json"

// schema describes the messages of Mesos. A field is a list of its name, its type and further properties.
type schema struct {
	t        *testing.T
	Messages map[string]map[protowire.Number][]any
	Enums    map[string]map[uint64]string
}

func loadSchema(t *testing.T) *schema {
	t.Helper()
	text, err := os.ReadFile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	s := &schema{t: t}
	if err := json.Unmarshal(text, s); err != nil {
		t.Fatal(err)
	}
	return s
}

// field returns the number and the type of a named field.
func (s *schema) field(message, name string) (protowire.Number, string) {
	for number, f := range s.Messages[message] {
		if f[0] == name {
			return number, f[1].(string)
		}
	}
	s.t.Fatalf("Mesos has no field %s in %s", name, message)
	return 0, ""
}

func (s *schema) enumValue(enum, name string) uint64 {
	for value, word := range s.Enums[enum] {
		if word == name {
			return value
		}
	}
	s.t.Fatalf("Mesos has no value %s in %s", name, enum)
	return 0
}

// msg is a message in which field names and their values alternate.
type msg []any

// encode encodes a message with the field numbers and enum values of the schema.
func (s *schema) encode(message string, m msg) (b []byte) {
	for pair := range slices.Chunk(m, 2) {
		number, kind := s.field(message, pair[0].(string))
		switch v := pair[1].(type) {
		case msg:
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), s.encode(kind, v))
		case float64:
			b = protowire.AppendFixed64(protowire.AppendTag(b, number, protowire.Fixed64Type), math.Float64bits(v))
		case int:
			b = appendVarint(b, number, uint64(v))
		case string:
			if s.Enums[kind] != nil {
				b = appendVarint(b, number, s.enumValue(kind, v))
			} else {
				b = protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), v)
			}
		}
	}
	return b
}

func TestCSIVolumeMatchesMesosSchema(t *testing.T) {
	s := loadSchema(t)
	secret := func(key, name string) msg {
		return msg{"key", key, "value", msg{"type", "REFERENCE", "reference", msg{"name", name}}}
	}
	for mode := range csiAccessModes {
		for access, want := range map[string]msg{
			"block": {},
			"mount": {"fs_type", "ext4", "mount_flags", "ro", "mount_flags", "sync"},
		} {
			volume, err := encodeCSI(&offers.CSIVolume{Plugin: "nfs", VolumeID: "vol", AccessType: access,
				AccessMode: mode, FSType: "ext4", MountFlags: []string{"ro", "sync"},
				NodeStageSecrets:   []offers.Label{{Key: "user", Value: "stage"}},
				NodePublishSecrets: []offers.Label{{Key: "key", Value: "publish"}},
				Context:            []offers.Label{{Key: "server", Value: "10.0.0.1"}}})
			if err != nil {
				t.Fatal(err)
			}
			carrier := s.encode("Volume.Source", msg{"type", "CSI_VOLUME", "docker_volume",
				msg{"driver", string(volume)}})
			got, err := rewriteCSISource(carrier)
			expected := s.encode("Volume.Source", msg{"type", "CSI_VOLUME", "csi_volume", msg{"plugin_name", "nfs",
				"static_provisioning", msg{
					"volume_id", "vol",
					"volume_capability", msg{access, want, "access_mode", msg{"mode", mode}},
					"node_stage_secrets", secret("user", "stage"),
					"node_publish_secrets", secret("key", "publish"),
					"volume_context", msg{"key", "server", "value", "10.0.0.1"}}}})
			if err != nil || !bytes.Equal(got, expected) {
				t.Errorf("%s, %s: %v\n got % x\nwant % x", access, mode, err, got, expected)
			}
		}
	}
}

func TestCSIPathsMatchMesosSchema(t *testing.T) {
	s := loadSchema(t)
	var want [][]protowire.Number
	for _, container := range []string{"launch.task_infos", "launch.task_infos.executor", "launch_group.executor",
		"launch_group.task_group.tasks"} {
		var path []protowire.Number
		message := "Call"
		for name := range strings.SplitSeq("accept.operations."+container+".container.volumes.source", ".") {
			number, kind := s.field(message, name)
			path, message = append(path, number), kind
		}
		want = append(want, path)
	}
	if !reflect.DeepEqual(csiPaths, want) {
		t.Errorf("paths are %v, want %v", csiPaths, want)
	}
}

func TestAcknowledgeMatchesMesosSchema(t *testing.T) {
	got, err := encodeAck("f", &offers.Acknowledge{AgentID: "a", TaskID: "t", UUID: []byte("u")})
	if err != nil {
		t.Fatal(err)
	}
	want := loadSchema(t).encode("Call", msg{"framework_id", msg{"value", "f"}, "type", "ACKNOWLEDGE",
		"acknowledge", msg{"slave_id", msg{"value", "a"}, "task_id", msg{"value", "t"}, "uuid", "u"}})
	if !bytes.Equal(got, want) {
		t.Errorf("\n got % x\nwant % x", got, want)
	}
}

func TestStatusUpdateMatchesMesosSchema(t *testing.T) {
	s := loadSchema(t)
	for _, c := range []struct {
		check msg
		want  core.CheckResult
	}{
		{msg{"type", "COMMAND", "command", msg{"exit_code", 3}}, core.CheckResult{ExitCode: new(3)}},
		{msg{"type", "HTTP", "http", msg{"status_code", 503}}, core.CheckResult{StatusCode: new(503)}},
		{msg{"type", "TCP", "tcp", msg{"succeeded", 1}}, core.CheckResult{Succeeded: new(true)}},
		{msg{"type", "TCP", "tcp", msg{}}, core.CheckResult{}},
	} {
		record := s.encode("Event", msg{"type", "UPDATE", "update", msg{"status", msg{
			"task_id", msg{"value", "t"}, "state", "TASK_UNREACHABLE", "message", "m", "source", "SOURCE_MASTER",
			"reason", "REASON_SLAVE_REMOVED", "data", "ignored", "slave_id", msg{"value", "a"},
			"executor_id", msg{"value", "e"}, "timestamp", 12.5, "uuid", "u", "healthy", 1, "check_status", c.check,
			"container_status", msg{"container_id", msg{"value", "ignored"}, "network_infos",
				msg{"name", "ignored", "ip_addresses", msg{"protocol", "IPv6", "ip_address", "::1"}}},
			"unreachable_time", msg{"nanoseconds", 7_000_000}}}})
		want := offers.StatusUpdate{TaskID: "t", State: "TASK_UNREACHABLE", Message: "m", Source: "MASTER",
			Reason: "AGENT_REMOVED", AgentID: "a", ExecutorID: "e", Timestamp: 12500, UUID: []byte("u"),
			Healthy: core.Healthy, Check: &c.want, IPs: []core.IPAddress{{Address: "::1", Protocol: "IPv6"}},
			UnreachableSince: 7}
		if got, err := newDecoder().decode(record); err != nil || !reflect.DeepEqual(got.event, want) {
			t.Errorf("%v: %v\n got %+v\nwant %+v", c.check, err, got.event, want)
		}
	}
}

// agentToSlave converts names of the v1 API, which mesos-go uses, to those of the schema.
var agentToSlave = strings.NewReplacer("agent", "slave", "AGENT", "SLAVE")

func TestEnumNamesMatchMesosSchema(t *testing.T) {
	s := loadSchema(t)
	for enum, names := range map[string]map[int32]string{
		"TaskState":         mesos.TaskState_name,
		"TaskStatus.Source": mesos.TaskStatus_Source_name,
		"TaskStatus.Reason": mesos.TaskStatus_Reason_name,
	} {
		for value, want := range s.Enums[enum] {
			got := agentToSlave.Replace(names[int32(value)])
			if got != agentToSlave.Replace(want) {
				t.Errorf("%s %d is decoded as %s, want %s", enum, value, got, want)
			}
		}
	}
}

// TestGeneratedFieldsMatchMesosSchema checks every field of mesos-go that a call or an event can contain.
func TestGeneratedFieldsMatchMesosSchema(t *testing.T) {
	s, seen := loadSchema(t), map[reflect.Type]bool{}
	var check func(message string, typ reflect.Type)
	check = func(message string, typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] || s.Messages[message] == nil {
			return
		}
		seen[typ] = true
		if message == "Call.Subscribe" { // The schema has the v0 form, with an additional field "force". We use v1.
			check("FrameworkInfo", reflect.TypeOf(scheduler.Call_Subscribe{}.FrameworkInfo))
			return
		}
		for f := range typ.Fields() {
			tag := f.Tag.Get("protobuf") // for example "bytes,1,opt,name=task_id"
			_, name, ok := strings.Cut(tag, "name=")
			if !ok {
				continue
			}
			name, _, _ = strings.Cut(name, ",")
			number, _ := strconv.Atoi(strings.Split(tag, ",")[1])
			want := s.Messages[message][protowire.Number(number)]
			if want == nil || agentToSlave.Replace(want[0].(string)) != agentToSlave.Replace(name) {
				t.Errorf("field %d of %s is %s in mesos-go and %v in Mesos", number, message, name, want)
				continue
			}
			check(want[1].(string), f.Type)
		}
	}
	check("Call", reflect.TypeFor[scheduler.Call]())
	check("Event", reflect.TypeFor[scheduler.Event]())
	if len(seen) < 100 {
		t.Errorf("only %d messages were checked", len(seen))
	}
}
