package cli

// The bucket drivers of the binary. Each registers the scheme of its URLs.
import (
	_ "varve/internal/bucket/buckets/azure"
	_ "varve/internal/bucket/buckets/gcs"
	_ "varve/tiering/minio"
	_ "varve/tiering/s3"
)
