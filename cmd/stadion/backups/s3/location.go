// Package s3 reads and writes objects at Marathon's s3: locations. No error or printed location contains credentials.
package s3

import (
	"errors"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

// validName matches buckets and regions, which become part of a host name.
var validName = regexp.MustCompile(`^\w[\w.-]*$`)

// errInvalid does not quote the location, because credentials can be anywhere in a malformed one.
var errInvalid = errors.New("invalid S3 location: expected s3://BUCKET/KEY with the optional parameters region, access_key and secret_key")

// Location is an object or a folder in a bucket. It cannot name a server, so an API client cannot redirect signed requests.
type Location struct {
	Bucket string
	Key    string

	region    string // empty if the location names none
	accessKey string
	secretKey string
}

// IsLocation reports whether a string is meant as an S3 location. It may still be invalid.
func IsLocation(uri string) bool { return strings.HasPrefix(strings.ToLower(uri), "s3:") }

// Parse parses s3://BUCKET/KEY?region=R&access_key=A&secret_key=S. Like Marathon, it ignores other parameters.
func Parse(uri string) (Location, error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "s3" || u.User != nil {
		return Location{}, errInvalid
	}

	// url.Query would turn the plus signs in a secret key into spaces.
	params := map[string]string{}
	for param := range strings.SplitSeq(u.RawQuery, "&") {
		name, value, _ := strings.Cut(param, "=")
		params[name], err = url.PathUnescape(value)
		if err != nil {
			return Location{}, errInvalid
		}
	}

	l := Location{
		Bucket:    u.Host,
		Key:       strings.TrimPrefix(u.Path, "/"),
		region:    params["region"],
		accessKey: params["access_key"],
		secretKey: params["secret_key"],
	}

	leavesFolder := slices.Contains(strings.Split(l.Key, "/"), "..") // Some servers resolve such keys like paths.
	lacksQuestionMark := strings.Contains(l.Key, "secret_key=")
	hasInvalidRegion := l.region != "" && !validName.MatchString(l.region)
	if !validName.MatchString(l.Bucket) || hasInvalidRegion || leavesFolder || lacksQuestionMark {
		return Location{}, errInvalid
	}
	return l, nil
}

// ParseFolder is like Parse, but treats the key as a folder even if it does not end with a slash.
func ParseFolder(uri string) (Location, error) {
	l, err := Parse(uri)
	if !l.IsFolder() {
		l.Key += "/"
	}
	return l, err
}

// ParseObject is like Parse, but rejects a folder.
func ParseObject(uri string) (Location, error) {
	l, err := Parse(uri)
	if err == nil && l.IsFolder() {
		return Location{}, errors.New(l.String() + " is a folder; add the name of the backup")
	}
	return l, err
}

// String returns the location without its parameters.
func (l Location) String() string { return "s3://" + l.Bucket + "/" + l.Key }

// HasCredentials reports whether the location has its own keys. Otherwise, requests use the credentials of this process.
func (l Location) HasCredentials() bool { return l.accessKey != "" && l.secretKey != "" }

// IsFolder reports whether the location is a whole bucket or ends with a slash.
func (l Location) IsFolder() bool { return l.Key == "" || strings.HasSuffix(l.Key, "/") }

// Covers reports whether another location is in or below the folder of l.
func (l Location) Covers(other Location) bool {
	folder, _ := path.Split(l.Key)
	return l.Bucket == other.Bucket && strings.HasPrefix(other.Key, folder)
}

// WithKey returns another location in the same bucket, with the same credentials.
func (l Location) WithKey(key string) Location {
	l.Key = key
	return l
}
