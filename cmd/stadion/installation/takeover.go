package installation

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// IsManaged reports whether "stadion setup" has created the cluster. Like HandBack and ReclaimGateways, it works on any etcd
// and needs no Layout.
func (c *Cluster) IsManaged(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()

	_, exists, err := c.ReadFile(ctx, SettingsFile)
	if errors.Is(err, rpctypes.ErrPermissionDenied) { // The etcd of setup has no permissions.
		return false, nil
	}
	return exists, err
}

// StartServers makes every machine enable and start its server. A later call starts the servers that have exited since.
// It does not permit a takeover, which needs a confirmation in the servers' store.
func (c *Cluster) StartServers(ctx context.Context) error {
	if _, err := c.Etcd.Put(ctx, takeoverKey, time.Now().UTC().Format(time.RFC3339)); err != nil {
		return fmt.Errorf("request the start of the servers: %w", err)
	}
	return nil
}

// AwaitsTakeover reports whether the cluster was set up to replace a Marathon, and that Marathon is in charge.
func (c *Cluster) AwaitsTakeover(ctx context.Context) (bool, error) {
	settings, err := c.Settings(ctx)
	if err != nil || settings.Flag("takeover_from") == "" {
		return false, err
	}
	_, revision, err := c.read(ctx, takeoverKey)
	return revision == 0, err
}

// HandBack records that Marathon is in charge. Unless marathonURL is empty, the gateways then follow that URL with the
// credentials in it. HandBack does nothing if the cluster is not managed.
func (c *Cluster) HandBack(ctx context.Context, marathonURL string) error {
	ops := []clientv3.Op{clientv3.OpDelete(takeoverKey)}
	if marathonURL != "" {
		u, err := url.Parse(marathonURL)
		if err != nil {
			return errors.New("invalid URL of Marathon")
		}
		if u.User == nil {
			u.User = url.User("") // The gateways must not send their own passwords to Marathon.
		}
		ops = append(ops, clientv3.OpPut(marathonKey, u.String()))
	}

	return c.applyIfManaged(ctx, ops...)
}

// ReclaimGateways makes the gateways follow the servers again after HandBack.
func (c *Cluster) ReclaimGateways(ctx context.Context) error {
	return c.applyIfManaged(ctx, clientv3.OpDelete(marathonKey))
}

func (c *Cluster) applyIfManaged(ctx context.Context, ops ...clientv3.Op) error {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()

	isManaged, err := c.IsManaged(ctx)
	if isManaged {
		_, err = c.Etcd.Txn(ctx).Then(ops...).Commit()
	}
	if err != nil {
		return fmt.Errorf("record which scheduler is in charge: %w", err)
	}
	return nil
}
