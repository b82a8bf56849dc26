package mesos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// OldestVersion is the oldest Mesos release that Stadion supports.
const OldestVersion = "1.5.0"

// checkVersion returns an error if a master is older than OldestVersion. A version that cannot be parsed is accepted.
func checkVersion(version string) error {
	major, minor, ok := parseVersion(version)
	if !ok {
		return nil
	}

	oldestMajor, oldestMinor, _ := parseVersion(OldestVersion)
	order := cmp.Or(cmp.Compare(major, oldestMajor), cmp.Compare(minor, oldestMinor))
	if order < 0 {
		return fmt.Errorf("the Mesos master %s is too old; version %s or later is required", version, OldestVersion)
	}
	return nil
}

func parseVersion(version string) (major, minor int, ok bool) {
	parts := strings.SplitN(version, ".", 3)
	if len(parts) < 2 {
		return 0, 0, false
	}
	major, majorErr := strconv.Atoi(parts[0])
	minor, minorErr := strconv.Atoi(parts[1])
	return major, minor, majorErr == nil && minorErr == nil
}

// CheckMaster returns the version of the configured master without subscribing. It returns an error if no master
// responds or if the master is older than OldestVersion.
func CheckMaster(ctx context.Context, cfg Config) (version string, err error) {
	body, err := ReadMaster(ctx, cfg, "/version")
	if err != nil {
		return "", fmt.Errorf("request the version of the Mesos master: %w", err)
	}

	var response struct{ Version string }
	if err := json.Unmarshal(body, &response); err != nil {
		return "", fmt.Errorf("decode the version of the Mesos master: %w", err)
	}
	return response.Version, checkVersion(response.Version)
}
