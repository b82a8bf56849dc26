package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// DefaultQuota is the default of etcd's --quota-backend-bytes.
const DefaultQuota = 2 << 30

// Space is the disk usage of an etcd member, in bytes.
type Space struct {
	Used  int  // space taken by current values and by uncompacted history
	File  int  // size of the database file; only defragmentation reduces it
	Quota int  // maximum value of File; 0 before etcd 3.6, which is the first version to report it
	Full  bool // the NOSPACE alarm is raised, so the cluster rejects all writes
}

// ReadSpace returns the disk usage of whichever etcd member the client is connected to. One member is enough, because
// all members hold the same data and alarms apply to the whole cluster.
func ReadSpace(ctx context.Context, c *clientv3.Client) (Space, error) {
	// Use the existing connection, because Client.Status would open and authenticate a new one for each call.
	res, err := etcdserverpb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
	if err != nil {
		return Space{}, fmt.Errorf("read etcd status: %w", err)
	}
	full := slices.ContainsFunc(res.Errors, func(alarm string) bool {
		return strings.Contains(alarm, etcdserverpb.AlarmType_NOSPACE.String())
	})
	return Space{Used: int(res.DbSizeInUse), File: int(res.DbSize), Quota: max(int(res.DbSizeQuota), 0), Full: full}, nil
}
