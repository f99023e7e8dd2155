package buckets

import (
	"strings"

	"varve/internal/table/iceberg"
)

// TableLocation returns how the metadata of tables names a bucket that Open has accepted. Engines reach a store
// without S3's API through the catalog's S3 endpoint, under a fixed name.
func TableLocation(bucketURL string) iceberg.Location {
	u, err := ParseURL(bucketURL)
	if err != nil || u.Scheme != "s3" && u.Scheme != "minio" {
		return "s3://varve/"
	}
	return iceberg.Location("s3://" + strings.TrimSuffix(u.Host+"/"+strings.Trim(u.Path, "/"), "/") + "/")
}
