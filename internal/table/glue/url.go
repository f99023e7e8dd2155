// Package glue is a client of the tables in one database of the AWS Glue Data Catalog. It calls Glue's JSON API
// itself, because it needs only five operations.
package glue

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"varve/internal/config"
)

// An Address is a Glue database.
type Address struct {
	Database string
	Region   string // empty: that of the AWS configuration
	Endpoint string // empty: that of the region
	Profile  string // of the AWS configuration; empty: the SDK's default chain
}

var errSyntax = errors.New(config.TableGlue + ": want glue://DATABASE, with the optional parameters region, " +
	"endpoint and profile, as in glue://kafka?region=eu-central-1")

// ParseURL reads the setting config.TableGlue. The region and the profile default to those of the bucket.
func ParseURL(glueURL, bucketURL string) (Address, error) {
	bucket, err := url.Parse(bucketURL)
	if err != nil || bucket.Scheme != "s3" {
		return Address{}, fmt.Errorf("%s needs a varve.bucket.url with s3://: Glue's engines read the files from S3",
			config.TableGlue)
	}

	u, err := url.Parse(glueURL)
	if err != nil || u.Scheme != "glue" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return Address{}, errSyntax
	}
	given, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Address{}, errSyntax
	}
	for name := range given {
		if name != "region" && name != "endpoint" && name != "profile" {
			return Address{}, fmt.Errorf("%w; it has the parameter %q", errSyntax, name)
		}
	}

	a := Address{
		Database: strings.ToLower(u.Host), // as Glue stores it
		Region:   cmp.Or(given.Get("region"), bucket.Query().Get("region")),
		Profile:  cmp.Or(given.Get("profile"), bucket.Query().Get("profile")),
	}
	a.Endpoint, err = parseEndpoint(given.Get("endpoint"))
	return a, err
}

func parseEndpoint(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}

	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil {
		return "", fmt.Errorf("%s: the endpoint has to be HOST or https://HOST:PORT", config.TableGlue)
	}
	return text, nil
}

// endpointOf returns Glue's public endpoint in a region.
func endpointOf(region string) string {
	domain := "amazonaws.com"
	switch {
	case strings.HasPrefix(region, "cn-"):
		domain = "amazonaws.com.cn"
	case strings.HasPrefix(region, "eusc-"):
		domain = "amazonaws.eu"
	}
	return "https://glue." + region + "." + domain
}
