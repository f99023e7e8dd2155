// Package buckets opens a bucket by its URL, checks that it works and whose it is, and explains its
// errors.
package buckets

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"varve/tiering"
	"varve/tiering/file"
	"varve/tiering/minio"
	"varve/tiering/s3"
)

// Drivers opens buckets by the scheme of their URL.
var Drivers = map[string]func(context.Context, *url.URL) (tiering.Bucket, error){
	"file": file.Open, "minio": minio.Open, "s3": s3.Open,
}

// Open opens the bucket of varve.bucket.url. Its errors repeat nothing of the URL that may be
// secret.
func Open(ctx context.Context, text string) (tiering.Bucket, error) {
	u, err := ParseURL(text)
	if err != nil {
		return nil, err
	}
	b, err := Drivers[u.Scheme](ctx, u)

	// Drivers take no credentials from the URL. If it has some, that may be why the bucket was
	// not opened, so the error says it.
	if err != nil && u.User != nil && !strings.Contains(err.Error(), tiering.NoCredentialsInURL) {
		err = fmt.Errorf("%w; %s", err, tiering.NoCredentialsInURL)
	}
	if err != nil {
		return nil, fmt.Errorf("varve.bucket.url: %w", err)
	}
	return b, nil
}

// ParseURL returns the URL of a bucket for which there is a driver.
func ParseURL(text string) (*url.URL, error) {
	if strings.HasPrefix(text, "s3://arn:") {
		return nil, errors.New("varve.bucket.url: an access point goes by its alias: s3://ALIAS-s3alias/prefix")
	}
	u, err := url.Parse(text)
	if err != nil { // it is dropped, because it may quote a part of a password
		return nil, errors.New("varve.bucket.url is not a URL as in s3://bucket/prefix?region=eu-central-1: in names " +
			"and values write % as %25, and / in values as %2F")
	}

	if Drivers[u.Scheme] == nil {
		return nil, fmt.Errorf("varve.bucket.url: no driver for %s://: use s3://, minio:// or file://", u.Scheme)
	}
	return u, nil
}
