//go:build e2e

package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// A schemaScene is one broker with a registry. Record n has schema n, whose field is fN.
type schemaScene struct {
	*scene
	topicID [16]byte
	ids     []int
}

func startSchemaScene(t *testing.T, backupInterval time.Duration) *schemaScene {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	s := &schemaScene{scene: &scene{ctx: ctx}}
	s.Cluster = testcluster.StartCluster(t, t.TempDir(), 1,
		testcluster.Set("varve.backup.interval.ms", fmt.Sprint(backupInterval.Milliseconds())),
		testcluster.Set("varve.tail.interval.ms", "200"), testcluster.Set("varve.registry.listen", "127.0.0.1:0"))
	created, err := kadm.NewClient(connect(t, s.Bootstrap())).CreateTopic(ctx, partitions, 1, nil, topic)
	if err != nil {
		t.Fatal(err)
	}
	s.topicID = created.ID
	return s
}

// write registers the next schema, and produces a record with it.
func (s *schemaScene) write(t *testing.T) {
	t.Helper()
	n := len(s.ids)
	registry, err := sr.NewClient(sr.URLs(s.Broker(1).Registry))
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`, n)
	got, err := registry.CreateSchema(s.ctx, topic+"-value", sr.Schema{Schema: text})
	if err != nil || got.Version != n+1 || slices.Contains(s.ids, got.ID) {
		t.Fatalf("after the ids %v: %+v, %v", s.ids, got, err)
	}
	s.ids = append(s.ids, got.ID)

	value, _ := new(sr.ConfluentHeader).AppendEncode(nil, got.ID, nil)
	record := &kgo.Record{Topic: topic, Value: append(value, byte(2*n))}
	if err := connect(t, s.Bootstrap()).ProduceSync(s.ctx, record).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func (s *schemaScene) decodeAll(t *testing.T) {
	t.Helper()
	said := s.varve(t, true, "topic", "consume", topic, "--brokers", s.Bootstrap(), "--offset", "start",
		"--num", fmt.Sprint(len(s.ids)), "--format", `%v\n`, "--use-schema-registry")
	for n := range s.ids {
		requireText(t, said, fmt.Sprintf(`{"f%d":%[1]d}`, n))
	}
}

func (s *schemaScene) varve(t *testing.T, succeeds bool, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(s.ctx, testcluster.Binary(t), args...)
	cmd.Env = append(os.Environ(), "VARVE_METADATA_URL="+s.Postgres.URL(), "VARVE_BUCKET_URL=file://"+s.Dir+"/bucket")
	said, err := cmd.CombinedOutput()
	if (err == nil) != succeeds {
		t.Fatalf("%v: %v\n%s", args, err, said)
	}
	return string(said)
}

func requireText(t *testing.T, said, want string) {
	t.Helper()
	if !strings.Contains(said, want) {
		t.Fatalf("no %s in:\n%s", want, said)
	}
}

// backups returns the files of the backups' indexes.
func (s *schemaScene) backups() []string {
	paths, _ := filepath.Glob(s.Dir + "/bucket/backup/*.zst") // the pattern is valid
	return paths
}

// awaitBackup waits for a backup, and returns an --until that excludes later changes.
func (s *schemaScene) awaitBackup(t *testing.T) string {
	t.Helper()
	testcluster.Eventually(t, patience, func() error {
		if s.backups() == nil {
			return errors.New("there is no backup")
		}
		return nil
	})
	return time.Now().UTC().Format(time.RFC3339Nano)
}

// destroy removes Postgres's data and the disk as soon as the records are shipped.
func (s *schemaScene) destroy(t *testing.T) {
	t.Helper()
	s.awaitShipped(t, s.topicID, s.awaitEnds(t, connect(t, s.Bootstrap()))[topic])
	killAll(t, s.Cluster)
	testpg.Exec(t, s.Postgres.URL(), "DROP SCHEMA public CASCADE; CREATE SCHEMA public")
	if err := os.RemoveAll(s.LogDir(1)); err != nil {
		t.Fatal(err)
	}
}

func TestFirstSchemaNeedsNoScheduledBackup(t *testing.T) {
	t.Parallel()
	s := startSchemaScene(t, time.Hour)
	s.write(t)
	s.awaitBackup(t)
	s.destroy(t)
	s.restore(t, "--disks-lost", "--wait", "0")
	s.write(t)
	s.decodeAll(t)
}

// TestSchemasSurviveTwoDisasters: Postgres and the disk are destroyed right after a registration, as soon as its record
// is shipped. Both restores take a backup without schemas. Every record decodes, and new schemas get new ids.
func TestSchemasSurviveTwoDisasters(t *testing.T) {
	t.Parallel()
	s := startSchemaScene(t, time.Second)
	until := s.awaitBackup(t)
	s.write(t)
	for range 2 {
		s.write(t)
		s.destroy(t)
		s.restore(t, "--disks-lost", "--wait", "0", "--until", until)
		s.decodeAll(t)
	}
	s.write(t)
	s.decodeAll(t)
}

// TestSchemasSurviveALossyFailover: the broker dies with the primary, so only the bucket has the second schema.
func TestSchemasSurviveALossyFailover(t *testing.T) {
	t.Parallel()
	s := startSchemaScene(t, time.Second)
	s.write(t)
	earlier := s.backups()
	s.Postgres.Save()
	s.write(t)
	s.KillAll(t)

	// A backup of the last moment may know more than the broker has noted, which then rightly waits for a restore.
	for _, backup := range s.backups() {
		if slices.Contains(earlier, backup) {
			continue
		}
		if err := os.Remove(backup); err != nil {
			t.Fatal(err)
		}
	}
	s.Postgres.FailOver()
	s.StartAll(t)
	s.decodeAll(t)
	s.write(t)
}

func TestSchemasInDrillVerifyCostAndClone(t *testing.T) {
	t.Parallel()
	s := startSchemaScene(t, time.Second)
	until := s.awaitBackup(t)
	s.write(t)
	objects, _ := filepath.Glob(s.Dir + "/bucket/schemas/*")
	if len(objects) != 1 {
		t.Fatalf("objects %q", objects)
	}
	buckettest.Rot(t, objects[0])

	requireText(t, s.varve(t, false, "restore", "--drill", "--until", until), "a restore would lack schemas")
	requireText(t, s.varve(t, false, "tier", "verify"), "is damaged (repaired from Postgres)")
	old := time.Now().Add(-24 * time.Hour)
	if err := os.Chtimes(objects[0], old, old); err != nil {
		t.Fatal(err)
	}
	requireText(t, s.varve(t, true, "tier", "verify"), "0 problems, 0 unknown objects")
	requireText(t, s.varve(t, true, "tier", "cost"), "(schemas)")
	requireText(t, s.varve(t, true, "restore", "--clone", "--until", until, "--source", "file://"+s.Dir+"/bucket",
		"--bucket", "file://"+t.TempDir(), "--url", testpg.Server(t).URL()),
		"1 change, 1 of them later than the backup")
}
