package s3

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"stadion/core/redact"
)

const (
	operationTimeout = 10 * time.Minute
	roleTimeout      = 5 * time.Second // Outside AWS, the metadata service may never respond.
	maxAttempts      = 3
	defaultRegion    = "us-east-1"
	maxListedKeys    = 100_000
	// backupMarker is the name of the metadata that distinguishes Stadion's backups from other objects.
	backupMarker = "Stadion-Backup"
)

// Put writes a backup. It takes a single request with a checksum, so a failure leaves the previous object and no parts behind.
func (l Location) Put(ctx context.Context, r io.ReadSeeker, size int64) error {
	return l.do(ctx, "upload to", func(ctx context.Context, c *minio.Client) error {
		if _, err := r.Seek(0, io.SeekStart); err != nil { // This may be the second attempt.
			return err
		}

		info, err := c.PutObject(ctx, l.Bucket, l.Key, r, size, minio.PutObjectOptions{
			UserMetadata:     map[string]string{backupMarker: "true"},
			DisableMultipart: true,
			SendContentMd5:   true,
		})
		if err == nil && info.ETag == "" { // S3 confirms each stored object with its ETag.
			return errNotFromS3
		}
		return err
	})
}

// Get passes the contents of an object to a function.
func (l Location) Get(ctx context.Context, read func(io.Reader) error) error {
	return l.do(ctx, "read", func(ctx context.Context, c *minio.Client) error {
		// Unlike Client, Core sends the request at once. A missing object is thus not mistaken for a damaged one.
		body, _, _, err := minio.Core{Client: c}.GetObject(ctx, l.Bucket, l.Key, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()

		return read(body)
	})
}

// Stat reports whether an object exists, and whether it is a backup of Stadion or Marathon.
func (l Location) Stat(ctx context.Context) (exists, isBackup bool, err error) {
	err = l.do(ctx, "check", func(ctx context.Context, c *minio.Client) error {
		info, err := c.StatObject(ctx, l.Bucket, l.Key, minio.StatObjectOptions{})
		switch minio.ToErrorResponse(err).StatusCode {
		case http.StatusNotFound:
			return nil
		case http.StatusForbidden:
			return fmt.Errorf("%w (without the permission s3:ListBucket, this also happens if the object does not exist)", err)
		}

		exists = err == nil
		isBackup = info.UserMetadata[backupMarker] != ""
		return err
	})
	if exists && !isBackup {
		isBackup, err = l.isMarathonBackup(ctx)
	}
	return exists, isBackup, err
}

// marathonEntry matches the names in Marathon's backups, which are uncompressed tar archives.
var marathonEntry = regexp.MustCompile(`^[\w-]+/(items|versions)/.`)

// isMarathonBackup reports whether an object begins like a backup of Marathon.
func (l Location) isMarathonBackup(ctx context.Context) (bool, error) {
	const maxHeaderBytes = 16 << 10 // A long name takes several blocks.

	// Reading and parsing are separate steps, so that an outage is not mistaken for a foreign object.
	var start []byte
	err := l.Get(ctx, func(r io.Reader) (err error) {
		start, err = io.ReadAll(io.LimitReader(r, maxHeaderBytes))
		return err
	})
	if err != nil {
		return false, err
	}

	first, err := tar.NewReader(bytes.NewReader(start)).Next()
	return err == nil && marathonEntry.MatchString(first.Name), nil
}

// List returns the keys that begin with the key of l. It does not descend into folders.
func (l Location) List(ctx context.Context) ([]string, error) {
	var keys []string
	err := l.do(ctx, "list", func(ctx context.Context, c *minio.Client) error {
		for object := range c.ListObjectsIter(ctx, l.Bucket, minio.ListObjectsOptions{Prefix: l.Key}) {
			if object.Err != nil {
				return object.Err
			}
			if len(keys) == maxListedKeys {
				return fmt.Errorf("the folder has more than %d objects", maxListedKeys)
			}
			keys = append(keys, object.Key)
		}
		return ctx.Err() // A canceled listing can end without an error.
	})
	return keys, err
}

// Delete deletes an object. A missing object is no error.
func (l Location) Delete(ctx context.Context) error {
	return l.do(ctx, "delete", func(ctx context.Context, c *minio.Client) error {
		return c.RemoveObject(ctx, l.Bucket, l.Key, minio.RemoveObjectOptions{})
	})
}

// do runs an operation with a new client. Operations are rare, and renewed credentials thus take effect at once.
func (l Location) do(ctx context.Context, verb string, operation func(context.Context, *minio.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()

	keys, err := l.findCredentials()
	if err != nil {
		return fmt.Errorf("%s %s: %w", verb, l, err)
	}

	attempt := func(region string) error {
		client, err := newClient(keys, region)
		if err != nil {
			return err
		}
		return operation(ctx, client)
	}
	err = attempt(l.region)
	// The region of the environment is often that of the machine. S3 then names the region of the bucket.
	if failure, ok := errors.AsType[minio.ErrorResponse](err); ok && l.region == "" && isWrongRegion(failure) {
		err = attempt(failure.Region)
	}
	if err == nil {
		return nil
	}

	// A server or a proxy may quote the request in its error.
	message := strings.TrimSuffix(err.Error(), ".")
	for _, secret := range []string{keys.SessionToken, keys.SecretAccessKey, keys.AccessKeyID} {
		if secret != "" {
			message = strings.ReplaceAll(message, secret, redact.Placeholder)
		}
	}
	return fmt.Errorf("%s %s: %s", verb, l, message)
}

// isWrongRegion reports whether S3 has rejected a request because its bucket is in the region that the response names.
func isWrongRegion(failure minio.ErrorResponse) bool {
	isRejected := failure.StatusCode == http.StatusMovedPermanently || failure.StatusCode == http.StatusBadRequest
	return isRejected && validName.MatchString(failure.Region)
}

// regionOf returns the region for a location that names none. The library replaces a host of Amazon with that of the region, so the
// region in the endpoint's host name comes first.
func regionOf(endpoint *url.URL) string {
	return cmp.Or(s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), defaultRegion)
}

// findCredentials tries Marathon's sources in its order: the location, the environment, the credentials file and the IAM role.
func (l Location) findCredentials() (credentials.Value, error) {
	if l.HasCredentials() {
		return credentials.Value{AccessKeyID: l.accessKey, SecretAccessKey: l.secretKey}, nil
	}

	var lastErr error
	for _, provider := range []credentials.Provider{
		&credentials.EnvAWS{},
		&credentials.FileAWSCredentials{Filename: os.Getenv("AWS_CREDENTIAL_PROFILES_FILE")}, // the variable of Java's SDK
		&credentials.IAM{Client: &http.Client{Timeout: roleTimeout}},
	} {
		keys, err := provider.RetrieveWithCredContext(nil)
		if err == nil && keys.AccessKeyID != "" && keys.SecretAccessKey != "" {
			return keys, nil
		}
		lastErr = cmp.Or(err, errors.New("it has no keys"))
	}
	return credentials.Value{}, fmt.Errorf("found no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (IAM role: %w)", lastErr)
}

// newClient returns a client for a region, which may be empty.
func newClient(keys credentials.Value, region string) (*minio.Client, error) {
	endpoint, err := url.Parse(cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	isHTTP := err == nil && (endpoint.Scheme == "http" || endpoint.Scheme == "https")
	if !isHTTP || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("invalid AWS_ENDPOINT_URL or AWS_ENDPOINT_URL_S3: expected a URL such as https://s3.example.com")
	}

	return minio.New(endpoint.Host, &minio.Options{
		Creds:      credentials.NewStaticV4(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken),
		Secure:     endpoint.Scheme == "https",
		Transport:  replyChecker{transport},
		Region:     cmp.Or(region, regionOf(endpoint)),
		MaxRetries: maxAttempts,
	})
}
