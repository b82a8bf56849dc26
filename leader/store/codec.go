package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// unknownFields holds the fields of a stored object that this release does not recognize. They are written back
// unchanged, so that a temporary downgrade of Stadion loses no data.
type unknownFields map[string]json.RawMessage

type currentVersionRow struct {
	Version core.Timestamp `json:"version"`
}

type podRow struct {
	Pod         *core.Pod        `json:"pod"`
	VersionInfo core.VersionInfo `json:"stamps"`
	configRow
}

// appRow is the stored form of an app: its API representation plus the fields that the API does not show.
type appRow struct {
	*core.App
	configRow
}

// configRow holds the fields of core.VersionInfo that the API does not show.
type configRow struct {
	RestartedAt  core.Timestamp   `json:"restartedAt,omitzero"`
	SameConfigAs []core.Timestamp `json:"sameConfigAs,omitempty"`
	By           core.Author      `json:"by,omitzero"`
	Owner        core.Owner       `json:"owner,omitzero"`

	Number       int            `json:"versionNumber,omitempty"`
	RestoredFrom int            `json:"restoredFrom,omitempty"`
	RecreatedAt  core.Timestamp `json:"recreatedAt,omitzero"`

	Engine string `json:"storedEngine,omitempty"`

	ReleasedInstances int            `json:"releasedInstances,omitempty"`
	ManuallyScaledAt  core.Timestamp `json:"manuallyScaledAt,omitzero"`

	IsUnnumbered bool `json:"unnumbered,omitempty"`
}

func configOf(s core.RunSpec) configRow {
	v := s.SpecVersionInfo()
	return configRow{
		RestartedAt:       v.RestartedAt,
		SameConfigAs:      v.SameConfigAs,
		By:                v.By,
		Owner:             v.Owner,
		Number:            v.Number,
		RestoredFrom:      v.RestoredFrom,
		RecreatedAt:       v.RecreatedAt,
		Engine:            v.Engine,
		ReleasedInstances: v.ReleasedInstances,
		ManuallyScaledAt:  v.ManuallyScaledAt,
		IsUnnumbered:      v.IsUnnumbered,
	}
}

// mergeInto returns v with the fields of c filled in.
func (c configRow) mergeInto(v core.VersionInfo) core.VersionInfo {
	v.RestartedAt = c.RestartedAt
	v.SameConfigAs = c.SameConfigAs
	v.By = c.By
	v.Owner = c.Owner
	v.Number = c.Number
	v.RestoredFrom = c.RestoredFrom
	v.RecreatedAt = c.RecreatedAt
	v.Engine = c.Engine
	v.ReleasedInstances = c.ReleasedInstances
	v.ManuallyScaledAt = c.ManuallyScaledAt
	v.IsUnnumbered = c.IsUnnumbered
	return v
}

// encodeRow returns the stored form of a row's value, including the given unknown fields.
func encodeRow(w state.Write, unknown unknownFields) ([]byte, error) {
	raw, err := encodeJSON(w)
	if err != nil {
		return nil, err
	}
	return mergeUnknownFields(raw, unknown)
}

func encodeJSON(w state.Write) ([]byte, error) {
	switch v := w.Value.(type) {
	case core.Timestamp:
		return core.EncodeJSON(currentVersionRow{v})
	case *core.Pod:
		return core.EncodeJSON(podRow{v, v.SpecVersionInfo(), configOf(v)})
	case *core.App:
		return core.EncodeJSON(appRow{v, configOf(v)})
	case *core.Instance:
		return core.EncodeJSON(instanceToRow(v))
	}

	if reflect.TypeOf(w.Value) == w.Table.ValueType() {
		return core.EncodeJSON(w.Value)
	}
	return nil, fmt.Errorf("table %s, key %s: unexpected value type %T", w.Table, w.Key, w.Value)
}

// decodeRow decodes a stored row. The key is relative to the root.
func decodeRow(key string, raw []byte) (state.Write, unknownFields, error) {
	for _, t := range tables {
		name, isInDir := strings.CutPrefix(key, t.dir)
		// Only the framework ID of Mesos is stored under the directory's own name.
		hasValidName := name != "" || t.dir == keyFramework
		if isInDir && hasValidName {
			return t.decode(name, raw)
		}
	}
	return state.Write{}, nil, errors.New("unrecognized key")
}

func decodeAs[T any](raw []byte) (*T, unknownFields, error) {
	v := new(T)
	unknown, err := decodeJSON(raw, v)
	return v, unknown, err
}

func decodeInstance(name string, raw []byte) (state.Write, unknownFields, error) {
	w := state.Write{Table: state.TableInstance, Key: instanceID(name)}
	v, unknown, err := decodeAs[instanceRow](raw)
	if err != nil {
		return w, nil, err
	}

	i, err := v.toInstance(core.InstanceID(w.Key))
	w.Value = i
	return w, unknown, err
}

func decodeApp(name string, raw []byte) (state.Write, unknownFields, error) {
	v, unknown, err := decodeAs[appRow](raw)
	if err != nil {
		return state.Write{Table: state.TableVersion}, nil, err
	}

	if v.App == nil {
		v.App = &core.App{}
	}
	if v.VersionInfo != nil {
		*v.VersionInfo = v.mergeInto(*v.VersionInfo)
	}
	return versionWrite(v.App), unknown, checkDefinition(v.App, name)
}

func decodePod(name string, raw []byte) (state.Write, unknownFields, error) {
	v, unknown, err := decodeAs[podRow](raw)
	if err != nil {
		return state.Write{Table: state.TableVersion}, nil, err
	}
	if v.Pod == nil {
		return state.Write{Table: state.TableVersion}, nil, errors.New("pod definition is missing")
	}

	p := v.Pod.WithVersion(v.Pod.Version, v.mergeInto(v.VersionInfo))
	return versionWrite(p), unknown, checkDefinition(p, name)
}

func versionWrite(v core.RunSpec) state.Write {
	return state.Write{Table: state.TableVersion, Key: fmt.Sprintf("%s@%016d", v.SpecID(), v.SpecVersion()), Value: v}
}

// checkDefinition returns an error if a definition does not belong to the key with the given name. It also rejects a
// definition whose patterns would take so long to process that every leader would lose its lease. Such a definition can
// be in the store because an earlier release accepted it.
func checkDefinition(v core.RunSpec, name string) error {
	if err := checkKeyMatches(toKeyName(v.SpecID())+"/"+v.SpecVersion().String(), name); err != nil {
		return err
	}
	return core.CheckStoredPatterns(v)
}

// checkKeyMatches returns an error if the ID inside a value differs from the name in its key.
func checkKeyMatches(id, name string) error {
	if id != name {
		return fmt.Errorf("value belongs to key %q", id)
	}
	return nil
}

// decodeJSON decodes one JSON value into v. It tolerates unknown fields at any depth, and returns the unknown fields of
// the outermost object.
func decodeJSON(raw []byte, v any) (unknownFields, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err == nil {
		if _, err := d.Token(); err != io.EOF {
			return nil, fmt.Errorf("unexpected data after the JSON value")
		}
		return nil, nil
	}

	// The strict decoder has failed, so the value is either invalid or has unknown fields.
	t := reflect.ValueOf(v).Elem()
	t.SetZero()
	if err := json.Unmarshal(raw, v); err != nil {
		return nil, err
	}
	if t.Kind() != reflect.Struct {
		return nil, nil
	}

	unknown := unknownFields{}
	if err := json.Unmarshal(raw, &unknown); err != nil {
		return nil, err
	}
	for _, f := range reflect.VisibleFields(t.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		delete(unknown, name)
	}
	if len(unknown) == 0 {
		return nil, nil
	}
	return unknown, nil
}

// mergeUnknownFields adds the preserved unknown fields to a JSON object that is being rewritten.
func mergeUnknownFields(raw []byte, unknown unknownFields) ([]byte, error) {
	if len(unknown) == 0 {
		return raw, nil
	}

	all := maps.Clone(unknown)
	if err := json.Unmarshal(raw, &all); err != nil {
		return nil, fmt.Errorf("merge unknown fields: %w", err)
	}
	return core.EncodeJSON(all)
}
