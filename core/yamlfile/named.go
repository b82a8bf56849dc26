package yamlfile

import (
	"path/filepath"
	"strings"

	"stadion/core/textfile"
)

// ParseFile is like Parse, but reads a file whose name ends in .yaml or .yml as YAML, however it begins.
func ParseFile(name string, data []byte) ([]*Value, error) {
	if extension := strings.ToLower(filepath.Ext(name)); extension != ".yaml" && extension != ".yml" {
		return Parse(data)
	}

	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}

	// JSON is valid YAML, but the YAML library rejects some of its escapes, such as \/.
	if documents, err := parseJSON(text); err == nil {
		return documents, nil
	}
	return parseYAML(text)
}
