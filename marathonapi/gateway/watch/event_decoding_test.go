package watch

import (
	"encoding/json"
	"reflect"
	"testing"

	"stadion/core"
)

func TestDecodeEventAgreesWithEncodingJSON(t *testing.T) {
	for data, newBody := range map[string]func() any{
		`{"slaveId":"s","taskId":"t","taskStatus":"TASK_RUNNING","appId":"\/a","host":"h","ports":[1,2],
			"ipAddresses":[{"ipAddress":"10.0.0.1"},{"ipAddress":"::1"}],"version":"` + version + `"}`: newStatusUpdate,
		`{"taskId":"t","ipAddresses":null,"ports":null,"other":{"host":"x"}}`: newStatusUpdate,
		`{"version":"yesterday"}`:                      newStatusUpdate,
		`{"taskId":"t"`:                                newStatusUpdate,
		`{"appId":"/a","instanceId":"i","alive":true}`: func() any { return new(core.HealthStatusChanged) },
		`{"runSpecId":"/a"}`:                           func() any { return new(core.InstanceHealthChanged) },
	} {
		got := newBody()
		want := newBody()
		err := decodeEvent([]byte(data), got)
		wantErr := json.Unmarshal([]byte(data), want)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("decodeEvent(%s) = %+v, %v, want %+v, %v", data, got, err, want, wantErr)
		}
	}
}

func newStatusUpdate() any { return new(core.StatusUpdated) }
