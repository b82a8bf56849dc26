package takeover

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"stadion/leader/store"
)

// Retirement is the progress of "stadion takeover retire" on one machine.
type Retirement string

// The values of Retirement.
const (
	NotRetired Retirement = ""
	Retiring   Retirement = "retiring" // Marathon may have been stopped, but a failure would still restore it.
	Retired    Retirement = "retired"
)

// SetRetirement records the progress of Marathon's retirement on a host. It rejects any change unless Stadion is in charge, so a
// retirement and a revert exclude each other.
func SetRetirement(ctx context.Context, s *store.Store, host string, progress Retirement) error {
	for {
		r, err := readRecord(ctx, s)
		if err != nil {
			return err
		}
		if r != nil && r.Retirements[host] == progress {
			return nil
		}
		if err := r.checkInCharge(); err != nil {
			return err
		}

		if r.Retirements == nil {
			r.Retirements = map[string]Retirement{}
		}
		r.Retirements[host] = progress
		if progress == NotRetired {
			delete(r.Retirements, host)
		}

		if err := r.setPhase(ctx, s, r.Phase); !errors.Is(err, store.ErrTakeoverChanged) {
			return err
		}
	}
}

// CheckRetirable returns an error unless Stadion is in charge of the cluster. Otherwise, it returns the URL of Marathon's ZooKeeper
// without credentials, which Marathon's address no longer reports. The URL is empty after an import.
func CheckRetirable(ctx context.Context, s *store.Store) (zooKeeper string, err error) {
	r, err := readRecord(ctx, s)
	if err != nil {
		return "", err
	}
	if err := r.checkInCharge(); err != nil || r.Fence == nil {
		return "", err
	}
	return r.Fence.ZooKeeper, nil
}

// ListUnfinishedRetirements returns the sorted hosts on which a retirement is running or was interrupted.
func ListUnfinishedRetirements(ctx context.Context, s *store.Store) ([]string, error) {
	r, err := readRecord(ctx, s)
	if err != nil || r == nil {
		return nil, err
	}
	return r.hostsIn(Retiring), nil
}

// checkInCharge returns an error unless Stadion is scheduling and no revert has begun. The record may be nil.
func (r *record) checkInCharge() error {
	if r == nil || r.Phase == phasePending || r.isHandedBack() {
		return rejectf(`Stadion has not taken over, so Marathon is still needed; run "stadion takeover start" first`)
	}
	return r.checkNotReverted()
}

// hostsIn returns the sorted hosts whose retirement has the given progress.
func (r *record) hostsIn(progress Retirement) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Retirements)), func(host string) bool { return r.Retirements[host] != progress })
}

// isRetired reports whether a retirement has ended the way back.
func (r *record) isRetired() bool { return len(r.hostsIn(Retired)) > 0 }

// checkNotRetired returns an error if a revert is no longer possible. A server responds at the address of a retired Marathon, so a
// revert would pass its checks, stop the servers, and then fail to reach Marathon.
func (r *record) checkNotRetired() error {
	if r.isRetired() {
		return rejectf("Marathon has been retired on %s, so the takeover cannot be reverted", strings.Join(r.hostsIn(Retired), ", "))
	}
	if hosts := r.hostsIn(Retiring); len(hosts) > 0 {
		return rejectf(`Marathon's retirement has begun on %s; if "stadion takeover retire" was interrupted there, run it again, `+
			"and answer no to restore Marathon", strings.Join(hosts, ", "))
	}
	return nil
}
