package scenario

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// TestTheBucketIsEnough: Postgres and all disks are lost. What is left is the bucket, at the level
// all in a real MinIO. From it the topic comes back with its settings and records, and the group
// with its offset. The backup knows half of the segments, so the restore has to list the others.
func TestTheBucketIsEnough(t *testing.T) {
	testenv.CI(t)
	bucket := "file://" + t.TempDir()
	if testenv.IsAll() {
		s := testminio.Start(t)
		s.Bucket(t, "logs")
		t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
		t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
		bucket = "s3://logs/varve?path-style=true&region=us-east-1&endpoint=http://" + s.Endpoint
	} else {
		t.Parallel()
	}
	c := startKillable(t, fastTails, "varve.bucket.url="+bucket)

	// Each segment has one record, and the last segment is never sealed.
	c.create(smallSegments)
	c.fill(large, 0, 4)
	c.commit(2)
	awaitTiered(t, c.client, 3)
	moment := backedUpMoment(t, c.brokers[0])
	c.fill(large, 4, 8)
	awaitTiered(t, c.client, 7)

	said := c.restore(testpg.EmptyURL(t), "--bucket", bucket, "--until", moment.Format(time.RFC3339Nano))
	if !strings.Contains(said, "\n4 segments were uploaded after") {
		t.Errorf("the command says\n%s", said)
	}
	c.wantOffsets("flights", large, offsetsIn(2, 7), kgo.ConsumerGroup("billing"))
	c.wantSettings("flights", smallSegments)
}

// TestNoBackupsOfTheDatabaseOfBefore: a cluster was restored from the bucket, and a broker with the
// database of before still runs. It writes no more backups, from which the next restore would
// begin.
func TestNoBackupsOfTheDatabaseOfBefore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastTails, fastBackups, "remote.log.manager.task.interval.ms=3600000")
	awaitBackup(t, c.brokers[0])
	check(t, os.WriteFile(filepath.Join(c.bucket, tiering.OwnerKey), []byte("restored"), 0o600))
	c.awaitMetric(lastBackup, isZero)
}
