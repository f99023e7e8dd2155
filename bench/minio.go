package main

import (
	"os"
	"path/filepath"

	"varve/internal/testminio"
)

// startVarveOnMinIO runs `varve broker` with a Postgres and a MinIO of its own, whose CPU is not
// counted.
func startVarveOnMinIO(binary, dir string) (*broker, error) {
	// MinIO takes each directory below its own for a bucket.
	data := filepath.Join(dir, "minio")
	if err := os.MkdirAll(filepath.Join(data, "varve"), 0o755); err != nil {
		return nil, err
	}
	minio, err := testminio.TryStart(data)
	if err != nil {
		return nil, err
	}

	// The broker uploads and deletes once a second, so that the measure need not wait for it.
	settings := []string{"listeners=PLAINTEXT://127.0.0.1:0",
		"varve.bucket.url=minio://varve?secure=false&endpoint=" + minio.Endpoint,
		"remote.log.manager.task.interval.ms=1000", "log.retention.check.interval.ms=1000"}
	b, err := startVarve(binary, dir, settings, "MINIO_ROOT_USER="+minio.AccessKey,
		"MINIO_ROOT_PASSWORD="+minio.SecretKey)
	if err != nil {
		minio.Stop()
		return nil, err
	}

	b.afterStop(func() error {
		minio.Stop()
		return nil
	})
	return b, nil
}
