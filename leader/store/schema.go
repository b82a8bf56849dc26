package store

import (
	"encoding/json"
	"fmt"
	"strconv"
)

// layoutVersion is the version of the storage layout that this release writes. minReaderVersion is the minimum layout
// version that a server must support to read this release's data. An older server preserves the fields that it does not
// recognize, which makes a downgrade possible. Both values are variables so that tests can build a binary with the next
// layout version.
var (
	layoutVersion    = "2"
	minReaderVersion = "2"
)

// schema is the value of the schema key.
type schema struct {
	Version int `json:"version"`
	// MinReaderVersion is the minimum layout version that a server must support to use this store. It defaults to Version.
	MinReaderVersion int `json:"readers,omitempty"`
}

func currentSchema() schema {
	v, versionErr := strconv.Atoi(layoutVersion)
	r, readerErr := strconv.Atoi(minReaderVersion)
	if versionErr != nil || readerErr != nil || r > v {
		// The variables were set incorrectly at build time.
		panic(fmt.Sprintf("store: invalid layoutVersion %s or layoutReaders %s", layoutVersion, minReaderVersion))
	}
	return schema{v, r}
}

// String returns the stored form of s.
func (s schema) String() string {
	return fmt.Sprintf(`{"version":%d,"readers":%d}`, s.Version, s.MinReaderVersion)
}

func parseSchema(raw []byte) (schema, error) {
	var s schema
	if err := json.Unmarshal(raw, &s); err != nil {
		return s, err
	}

	if s.MinReaderVersion == 0 {
		s.MinReaderVersion = s.Version
	}
	return s, nil
}

// checkReadable returns ErrNewerSchema if this server is too old to read a store with the schema s.
func (s schema) checkReadable() error {
	if s.MinReaderVersion > currentSchema().Version {
		return fmt.Errorf("%w: schema %d requires a server that supports schema %d, but this server supports %d",
			ErrNewerSchema, s.Version, s.MinReaderVersion, currentSchema().Version)
	}
	return nil
}
