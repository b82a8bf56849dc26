package election

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"stadion/core/textfile"
)

// endpointsFile returns the path in a list of endpoints that consists of one file:// URL, and otherwise "".
func endpointsFile(endpoints []string) string {
	if len(endpoints) != 1 || !strings.HasPrefix(endpoints[0], "file://") {
		return ""
	}
	return strings.TrimPrefix(endpoints[0], "file://")
}

// ClusterIDPrefix begins the optional line of an endpoints file that holds the hexadecimal ID of the etcd cluster.
const ClusterIDPrefix = "#cluster="

// ParseEndpoints returns the URLs in an endpoints file, and the cluster ID or "".
func ParseEndpoints(contents []byte) (endpoints []string, clusterID string) {
	for line := range strings.Lines(textfile.Normalize(contents)) {
		if id, isID := strings.CutPrefix(strings.TrimSpace(line), ClusterIDPrefix); isID {
			clusterID = textfile.CutComment(id)
		}
		endpoints = append(endpoints, strings.Fields(textfile.CutComment(line))...)
	}
	return endpoints, clusterID
}

// dialOwnCluster connects to an address unless its member belongs to another cluster than the endpoints file names. A recovered
// machine keeps its address and certificate, so the etcd client would otherwise spread its requests over two clusters.
func dialOwnCluster(ctx context.Context, file, address string, config *tls.Config) (net.Conn, error) {
	contents, _ := textfile.ReadBytes(file) // A missing file names no cluster.
	_, wanted := ParseEndpoints(contents)
	if wanted != "" {
		probe, err := NewClient([]string{address}, config)
		if err != nil {
			return nil, err
		}
		defer probe.Close()

		status, err := pb.NewMaintenanceClient(probe.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		if err != nil {
			return nil, fmt.Errorf("read the cluster ID of %s: %w", address, err)
		}
		if found := fmt.Sprintf("%x", status.Header.ClusterId); found != wanted {
			return nil, fmt.Errorf("the member at %s belongs to the etcd cluster %s instead of %s", address, found, wanted)
		}
	}

	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

func readEndpoints(file string) ([]string, error) {
	endpoints, err := textfile.ReadWords(file)
	if err != nil {
		return nil, fmt.Errorf("read the etcd endpoints: %w", err)
	}

	if len(endpoints) == 0 {
		return nil, fmt.Errorf("%s contains no etcd endpoint; write one URL per line", file)
	}
	return endpoints, nil
}
