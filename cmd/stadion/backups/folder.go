package backups

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"time"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/leader/store"
)

const timeLayout = "20060102T150405Z"

// scheduledName matches the name of an uploaded backup. The name holds the time and the store.Summary, so that a listing is enough
// to apply the retention. No object with another name is ever deleted.
var scheduledName = regexp.MustCompile(`^stadion-(\d{8}T\d{6}Z)-(\w*)(-blank)?\.tar\.gz(\.age)?$`)

// entry is a scheduled backup in S3.
type entry struct {
	store.Summary
	key     string
	created time.Time
}

// Folder receives the scheduled backups of all servers of a cluster.
type Folder struct {
	Location  s3.Location
	Interval  time.Duration
	Retention int
	Recipient string // the public key with which uploads are encrypted; empty if the cluster has no backup key
}

// IsScheduled reports whether an object is named like a scheduled backup.
func IsScheduled(l s3.Location) bool { return scheduledName.MatchString(path.Base(l.Key)) }

// Upload copies a backup file to the folder, and returns its manifest.
func (f Folder) Upload(ctx context.Context, file string) (*store.Manifest, error) {
	m := store.ReadManifest(file)
	if m == nil {
		return nil, fmt.Errorf("%s is not a readable backup", file)
	}

	name := "stadion-" + m.Created.UTC().Format(timeLayout) + "-" + m.Lineage
	if m.IsBlank {
		name += "-blank"
	}
	if err := f.put(ctx, name+".tar.gz", file); err != nil {
		return nil, err
	}
	return m, nil
}

func (f Folder) put(ctx context.Context, name, file string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()

	if f.Recipient != "" {
		encrypted, err := backupkey.Encrypt(in, f.Recipient)
		if err != nil {
			return err
		}
		return f.Location.WithKey(f.Location.Key+name+backupkey.Suffix).Put(ctx, bytes.NewReader(encrypted), int64(len(encrypted)))
	}

	info, err := in.Stat()
	if err != nil {
		return err
	}
	return f.Location.WithKey(f.Location.Key+name).Put(ctx, in, info.Size())
}

// DeleteExpired deletes the backups that have expired, given a backup that Upload has copied.
func (f Folder) DeleteExpired(ctx context.Context, uploaded store.Manifest) error {
	keys, err := f.Location.List(ctx)
	if err != nil {
		return err
	}

	for _, key := range f.expired(keys, uploaded) {
		if err := f.Location.WithKey(key).Delete(ctx); err != nil {
			return err
		}
	}
	return nil
}

// expired returns the keys that exceed the retention both by number and by age. The number alone would shorten the history with
// each further server, and the age alone would empty the folder after a long outage.
func (f Folder) expired(keys []string, uploaded store.Manifest) []string {
	superseded := slices.DeleteFunc(parseKeys(keys), func(e entry) bool {
		return !e.created.Before(uploaded.Created) || !uploaded.Supersedes(e.Summary)
	})

	var expired []string
	for _, e := range superseded[:max(len(superseded)+1-f.Retention, 0)] {
		if intervals := int(uploaded.Created.Sub(e.created) / f.Interval); intervals >= f.Retention {
			expired = append(expired, e.key)
		}
	}
	return expired
}

// parseKeys returns the scheduled backups among the keys, oldest first.
func parseKeys(keys []string) []entry {
	var entries []entry
	for _, key := range keys {
		_, name := path.Split(key)
		match := scheduledName.FindStringSubmatch(name)
		if match == nil {
			continue
		}

		if created, err := time.Parse(timeLayout, match[1]); err == nil {
			entries = append(entries, entry{store.Summary{Lineage: match[2], IsBlank: match[3] != ""}, key, created})
		}
	}

	slices.SortFunc(entries, func(a, b entry) int { return a.created.Compare(b.created) })
	return entries
}

func findNewest(ctx context.Context, folder s3.Location) (s3.Location, error) {
	keys, err := folder.List(ctx)
	if err != nil {
		return s3.Location{}, err
	}
	return selectNewest(folder, keys)
}

// selectNewest returns the backup to recover from. It does not choose between the definitions of different clusters.
func selectNewest(folder s3.Location, keys []string) (s3.Location, error) {
	entries := parseKeys(keys)
	if len(entries) == 0 {
		return s3.Location{}, fmt.Errorf("%s has no scheduled backup; name the folder in --backup_upload, or a single backup", folder)
	}

	// The cluster that replaces a lost one uploads blank backups until it is recovered.
	if slices.ContainsFunc(entries, func(e entry) bool { return !e.IsBlank }) {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return e.IsBlank })
	}

	// A server with a wrong clock leaves a backup that would outrank all later ones.
	newest := entries[len(entries)-1]
	if time.Until(newest.created) > time.Minute {
		return s3.Location{}, fmt.Errorf("%s is dated in the future; check this machine's clock, or name one backup",
			folder.WithKey(newest.key))
	}

	for _, e := range slices.Backward(entries) {
		if !newest.Continues(e.Summary) {
			return s3.Location{}, fmt.Errorf("%s has backups of several clusters; name one backup, such as %s or %s",
				folder, folder.WithKey(newest.key), folder.WithKey(e.key))
		}
	}
	return folder.WithKey(newest.key), nil
}
