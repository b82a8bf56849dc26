package process

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// credentials determine which files a process may open. The IDs are those of the caller's user namespace.
type credentials struct {
	uid, gid     int
	groups       []int
	capabilities uint64 // the effective set, as a bit mask
}

func (c candidate) readCredentials() (credentials, error) {
	status, err := os.ReadFile(c.path("status"))
	if err != nil {
		return credentials{}, err
	}

	var result credentials
	ids := map[string][]int{}
	for line := range strings.Lines(string(status)) {
		key, values, _ := strings.Cut(line, ":")
		for _, value := range strings.Fields(values) {
			switch key {
			case "Uid", "Gid", "Groups":
				var id int
				id, err = strconv.Atoi(value)
				ids[key] = append(ids[key], id)
			case "CapEff":
				result.capabilities, err = strconv.ParseUint(value, 16, 64)
			}
			if err != nil {
				return credentials{}, fmt.Errorf("parse %s: %w", c.path("status"), err)
			}
		}
	}

	// The real, effective, saved and file system IDs differ only in a setuid or setgid program, which Java is not.
	uids, gids := slices.Compact(ids["Uid"]), slices.Compact(ids["Gid"])
	if len(uids) != 1 || len(gids) != 1 {
		return credentials{}, fmt.Errorf("the process %d has changed its user or group", c.PID)
	}
	result.uid, result.gid, result.groups = uids[0], gids[0], ids["Groups"]

	// Capabilities in another user namespace do not apply to the files of this one.
	sharesUsers, err := c.sharesNamespace("user")
	if !sharesUsers {
		result.capabilities = 0
	}
	return result, err
}
