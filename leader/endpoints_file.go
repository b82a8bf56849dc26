package leader

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const endpointsFileInterval = 500 * time.Millisecond

// endpointsFile returns the path in a list of endpoints that consists of one file:// URL, and otherwise "".
func endpointsFile(endpoints []string) string {
	if len(endpoints) != 1 || !strings.HasPrefix(endpoints[0], "file://") {
		return ""
	}
	return strings.TrimPrefix(endpoints[0], "file://")
}

func readEndpoints(file string) ([]string, error) {
	contents, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the etcd endpoints: %w", err)
	}
	endpoints := strings.Fields(string(contents))
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%s contains no etcd endpoint; write one URL per line", file)
	}
	return endpoints, nil
}

// followEndpoints gives the client the endpoints in a file whenever they change, until the client is closed. The client
// keeps its endpoints while the file is missing or empty.
func followEndpoints(c *clientv3.Client, file string) {
	tick := time.NewTicker(endpointsFileInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.Ctx().Done():
			return
		case <-tick.C:
		}
		endpoints, err := readEndpoints(file)
		if err == nil && !slices.Equal(endpoints, c.Endpoints()) {
			c.SetEndpoints(endpoints...)
		}
	}
}
