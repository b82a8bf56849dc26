package cli

// This file extends a copy to extended attributes, in which Linux also keeps ACLs and file capabilities. Only GNU tar handles them.
// It then writes a format whose large files BusyBox cannot read, so it is asked to do so only if the original has attributes.

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// attributeOptions makes GNU tar handle all attributes except the label of SELinux, which the policy of each machine assigns.
	attributeOptions = ` --xattrs --xattrs-include='*' --xattrs-exclude=security.selinux`

	// probeAttributesScript fails if tar does not support attributes.
	probeAttributesScript = "tar" + attributeOptions + " -cf /dev/null -T /dev/null"

	// findAttributesScript prints the first entry that has attributes, which tar marks with a star after the mode. GNU tar reads no
	// contents if the archive is /dev/null.
	findAttributesScript = "tar" + attributeOptions + ` -cvvf /dev/null . | sed -n '/^.\{10\}\*/{s/^[^.]*//p;q;}'`

	attributeRecordPrefix = "SCHILY.xattr."
)

// tarOptionsFor returns the additional options with which tar copies source to target. It returns an error if the copy could lose
// attributes.
func tarOptionsFor(ctx context.Context, source, target remoteDir) (string, error) {
	var example messageBuffer
	if err := source.runInside(ctx, probeAttributesScript+"\n"+findAttributesScript, nil, &example); err != nil {
		return "", fmt.Errorf("read the original and its extended attributes with GNU tar: %w", err)
	}
	if example.text() == "" {
		return "", nil
	}

	if err := target.runInside(ctx, probeAttributesScript, nil, nil); err != nil {
		return "", fmt.Errorf("%s has extended attributes or an ACL, which need GNU tar at the target; for Kubernetes, set --copy-image "+
			"to an image such as debian: %.200w", example.text(), err)
	}
	return attributeOptions, nil
}

// describeAttributes returns the names of an entry's extended attributes, each with a checksum of its value.
func describeAttributes(h *tar.Header) string {
	var attributes []string
	for _, key := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		if name, isAttribute := strings.CutPrefix(key, attributeRecordPrefix); isAttribute {
			attributes = append(attributes, fmt.Sprintf("%s=%.8x", name, sha256.Sum256([]byte(h.PAXRecords[key]))))
		}
	}
	return strings.Join(attributes, " ")
}
