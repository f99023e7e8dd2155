//go:build e2e

package upgrade

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testshare"
	"varve/internal/test/testtail"
)

const (
	orders      = "orders" // has schemas, a table and compressed segments
	jobs        = "jobs"   // a queue whose records the bucket has only in tail objects
	deadLetters = "dlq.jobs"
	workers     = "workers"
)

// TestFormat3 passes journals, tails, compressed segments, queues, schemas and tables from a release to the
// new build: on the disks of killed brokers, in a mixed cluster, back again, and in the bucket alone.
func TestFormat3(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.Enforced, func(t *testing.T, r release) {
		f := &features{deployment: deploy(t, r, testcluster.Set("varve.registry.listen", "127.0.0.1:0"))}
		released := f.program
		f.enable()
		f.use("released")
		f.checkBucketAlone()

		f.KillAll(t)
		f.restartUpgraded()
		f.use("upgraded after a crash")

		if testenv.IsAll() {
			f.replaceBrokers(released, []int{1, 2})
			f.erase("early", orders)
			f.use("mixed")
			f.replaceBrokers(released, []int{3})
			f.use("returned, with the new commands")
		}

		f.awaitTail(jobs)
		f.awaitTail(deadLetters)
		f.awaitBackup()
		f.KillAll(t)
		f.restore()
		f.varve("restore", "accept")
		f.use("restored")
	})
}

// features is a deployment with a model of its schemas and its queue.
type features struct {
	*deployment
	schemas  int      // registered
	nextJob  int      // index of the first record that is not acknowledged
	rejected []string // values
}

func (f *features) enable() {
	f.t.Helper()
	f.create(orders, fastUploads, "local.retention.bytes=0", "varve.table.enable=true",
		"varve.table.commit.interval.ms=1000")
	f.create(jobs)
	f.topics[jobs].tailOnly = true
	f.command("topic", "create", deadLetters, "-c", "errors.deadletterqueue.group.enable=true")
	f.must(testshare.Configure(f.t.Context(), f.client, workers, testshare.Earliest, "share.assignment.interval.ms=0",
		"errors.deadletterqueue.topic.name="+deadLetters, "errors.deadletterqueue.copy.record.enable=true"))
}

// use adds to each feature, and compares all that it has with the model.
func (f *features) use(when string) {
	f.t.Helper()
	f.t.Log(when)
	f.addOrders()
	f.workOnQueue()
	f.awaitUploads()
	f.awaitBucketOnly(orders)
	if testpg.Value[int](f.t, f.sql, `SELECT count(*) FROM remote_segment WHERE state = 1 AND stored_bytes > 0`) == 0 {
		f.t.Error("no segment is compressed")
	}
	f.checkSchemas()
	f.checkTable()
	f.check(when)
}

// addOrders registers a schema with one more field, and writes records with it.
func (f *features) addOrders() {
	f.t.Helper()
	f.schemas++
	fields := `{"name": "item", "type": "string"}`
	for i := range f.schemas {
		fields += fmt.Sprintf(`, {"name": "added%d", "type": "int", "default": 0}`, i)
	}
	id := f.register(orders, `{"type": "record", "name": "Order", "fields": [`+fields+`]}`)

	records := f.batch(orders, "last")
	for _, r := range records {
		item := string(r.Value) + strings.Repeat(" and more", 2000)
		r.Value = binary.AppendVarint(binary.BigEndian.AppendUint32([]byte{0}, id), int64(len(item)))
		r.Value = append(append(r.Value, item...), make([]byte, f.schemas)...)
	}
	client := f.newClient()
	defer client.Close()
	f.send(client, orders, false, records...)
}

// register adds an Avro schema for the values of a topic, and returns its id.
func (d *deployment) register(name, schema string) (id uint32) {
	d.t.Helper()
	path := filepath.Join(d.t.TempDir(), "value.avsc")
	d.must(os.WriteFile(path, []byte(schema), 0o600))
	d.command("registry", "schema", "create", name+"-value", "--schema", path)

	out := d.command("registry", "schema", "get", name+"-value", "--format", "json")
	_, err := fmt.Sscan(schemaID.FindStringSubmatch(out)[1], &id)
	d.must(err)
	return id
}

var (
	schemaID = regexp.MustCompile(`"id": ?(\d+)`)
	itemName = regexp.MustCompile(`orders \d+`)
)

// items returns the model's orders.
func (f *features) items() (all []string) {
	for _, r := range f.topics[orders].records {
		all = append(all, string(itemName.Find(r.Value)))
	}
	return all
}

// checkSchemas wants every record decoded, whichever version registered its schema.
func (f *features) checkSchemas() {
	f.t.Helper()
	out := f.command("topic", "consume", orders, "-o", ":end", "-f", "text", "--use-schema-registry")
	got, want := itemName.FindAllString(out, -1), f.items()
	if decoded := strings.Count(out, `"added0"`); decoded != len(want) || !slices.Equal(got, want) {
		f.t.Errorf("%d records are decoded: %q, want %q", decoded, got, want)
	}
}

// checkTable wants one row for each order.
func (f *features) checkTable() {
	f.t.Helper()
	f.awaitTable(f.items(), func(row map[string]any) string {
		return itemName.FindString(fmt.Sprintf("%s", row["item"]))
	})
}

// workOnQueue adds three jobs, rejects the oldest and accepts the next, so that the next version finds a backlog.
func (f *features) workOnQueue() {
	f.t.Helper()
	client := f.newClient()
	defer client.Close()
	for range 3 {
		f.values++
		f.send(client, jobs, false, kgo.StringRecord(fmt.Sprint("job ", f.values)))
	}

	f.rejected = append(f.rejected, string(f.topics[jobs].records[f.nextJob].Value))
	for _, ack := range []string{"reject", "accept"} {
		got := f.command("topic", "consume", jobs, "--share-group", workers, "-n", "1", "--ack", ack, "-f", "%v")
		if want := string(f.topics[jobs].records[f.nextJob].Value); got != want {
			f.t.Fatalf("the queue delivers %q, want %q", got, want)
		}
		f.nextJob++
	}

	// The start offset passes a rejected job once its dead letter is written.
	testcluster.Eventually(f.t, wait, func() error {
		groups, err := f.admin.DescribeShareGroupOffsets(f.t.Context(), workers)
		if o, _ := groups[workers].Offsets.Lookup(jobs, 0); o.StartOffset != int64(f.nextJob) {
			return fmt.Errorf("the queue starts at %d, want %d: %v", o.StartOffset, f.nextJob, err)
		}
		return nil
	})
	got := f.command("topic", "consume", deadLetters, "-o", ":end", "-f", "%v")
	if got != strings.Join(f.rejected, "") {
		f.t.Errorf("the dead letters are %q, want %q", got, f.rejected)
	}
}

// awaitTail waits until tail objects have all records of a topic.
func (d *deployment) awaitTail(name string) {
	d.t.Helper()
	id := testpg.Value[uuid.UUID](d.t, d.sql, `SELECT topic_id FROM topic WHERE name = $1`, name)
	end := d.awaitOffset(d.admin.ListEndOffsets, name, 1)
	testcluster.Eventually(d.t, wait, func() error {
		shipped, err := testtail.Read(filepath.Join(d.Dir, "bucket"))
		if got := shipped.End(id, 0, 0); err == nil && got < end {
			err = fmt.Errorf("tail objects have %s up to offset %d, want %d", name, got, end)
		}
		return err
	})
}
