package client

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"stadion/marathonapi/types"
)

// backupTimeout is the timeout for a whole backup or restore, which can take much longer than other requests.
const backupTimeout = 15 * time.Minute

// Backup returns a backup of the cluster's state. It returns an error if the transfer was incomplete or damaged.
func (c *Client) Backup(ctx context.Context) ([]byte, error) {
	backup, err := c.postSlow(ctx, types.BackupPath, http.Header{}, nil)
	if err != nil {
		return nil, err
	}
	if err := verifyGzip(backup); err != nil {
		return nil, fmt.Errorf("the response is not a complete backup: %w", err)
	}
	return backup, nil
}

// verifyGzip reads compressed data to the end, which verifies its checksum.
func verifyGzip(data []byte) error {
	contents, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, contents)
	return err
}

// RestoreOptions holds the options of Restore.
type RestoreOptions struct {
	DryRun     bool // return the result without changing anything
	WithTokens bool // add the backup's API tokens and sessions to the current ones, which are always kept
}

// Restore starts the deployment of a backup's definitions, and returns without waiting for it.
func (c *Client) Restore(ctx context.Context, backup []byte, o RestoreOptions) (result types.RestoreResult, err error) {
	// With the Expect header, the server can reject the request before the upload begins. If the server rejected the
	// request during the upload, the client would see only a broken connection and not the reason.
	header := http.Header{"Content-Type": {types.BackupContentType}, "Expect": {"100-continue"}}
	path := fmt.Sprintf("%s?dryRun=%t&withTokens=%t", types.RestorePath, o.DryRun, o.WithTokens)

	body, err := c.postSlow(ctx, path, header, backup)
	if err != nil {
		return result, err
	}

	if err := json.Unmarshal(body, &result); err != nil {
		return result, fmt.Errorf("POST /v2/restore: decode response: %w", err)
	}
	return result, nil
}

// postSlow sends a POST request that may take up to backupTimeout, and returns the body of a successful response.
func (c *Client) postSlow(ctx context.Context, path string, header http.Header, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()

	res, err := c.send(ctx, c.streamHTTP, http.MethodPost, path, header, body)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, responseError(res)
	}
	defer res.Body.Close()

	data, err := io.ReadAll(http.MaxBytesReader(nil, res.Body, maxResponseBytes))
	if err != nil {
		return nil, fmt.Errorf("POST %s: read response: %w", path, err)
	}
	return data, nil
}
