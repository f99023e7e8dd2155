package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/dev"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// member is a broker of a test that is killed and started again on its disk.
type member struct {
	*program
	config, dir string
}

func (m *member) start(t *testing.T) {
	t.Helper()
	m.program = startProgram(t, "broker", "--config", m.config)
}

// TestOneDamagedDiskKeepsRecordsOfOthers: all brokers are killed at once. One of the three disks
// does not give back what was acknowledged: here one bit is wrong, but a disk that ignored a flush
// looks the same. The broker with that disk is the first one that is back.
func TestOneDamagedDiskKeepsRecordsOfOthers(t *testing.T) {
	useProcesses(t)
	const records = 100
	members, seeds := startMembers(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*processTime)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	two := "2"
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, map[string]*string{"min.insync.replicas": &two},
		"t"); err != nil {
		t.Fatal(err)
	}
	produce := func(value string) {
		t.Helper()
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range records {
		produce(fmt.Sprintf("record %d", i))
	}

	// The broker notices the loss by the high watermark that it has saved.
	damaged := members[0]
	damaged.awaitMark(t, records)
	for _, m := range members {
		_ = m.cmd.Process.Kill()
		_ = m.end(t)
	}
	damaged.flipBit(t, "record 40")
	damaged.start(t)
	damaged.await(t, "does not give back what was acknowledged")
	for _, m := range members[1:] {
		m.start(t)
		m.await(t, "ready ")
	}

	produce("last")
	seen := 0
	for last := ""; last != "last"; {
		fetched := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d records, and then nothing:\n%s", seen, damaged.said())
		}
		fetched.EachRecord(func(r *kgo.Record) {
			last = string(r.Value)
			seen++
		})
	}
	if seen != records+1 {
		t.Errorf("%d of %d acknowledged records are left, and two disks had them all:\n%s", seen, records+1,
			members[1].said())
	}
}

// startMembers runs a cluster of three brokers, and returns them with their addresses.
func startMembers(t *testing.T) (members []*member, seeds []string) {
	t.Helper()
	pg := testpg.Server(t)
	for id := 1; id <= 3; id++ {
		dir := t.TempDir()
		addr := testcluster.FreeAddress(t)
		m := &member{config: filepath.Join(dir, "varve.properties"), dir: filepath.Join(dir, "log")}
		if err := dev.WriteProperties(m.config, map[string]string{"node.id": fmt.Sprint(id), "varve.metadata.url": pg.URL(),
			"listeners": "PLAINTEXT://" + addr, "varve.http.listen": "127.0.0.1:0",
			"log.dirs": m.dir, "broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500",
			"replica.high.watermark.checkpoint.interval.ms": "100"}); err != nil {
			t.Fatal(err)
		}
		m.start(t)
		m.await(t, "ready ")
		members = append(members, m)
		seeds = append(seeds, addr)
	}
	return members, seeds
}

// awaitMark waits until the broker has saved offset as the high watermark of partition 0 of topic
// t.
func (m *member) awaitMark(t *testing.T, offset int) {
	t.Helper()
	mark := fmt.Sprintf("t 0 %d\n", offset)
	testwait.Until(t, processTime, "the high watermark on the disk", func() bool {
		saved, err := os.ReadFile(filepath.Join(m.dir, "replication-offset-checkpoint"))
		return err == nil && strings.Contains(string(saved), mark)
	})
}

// flipBit changes one bit of a value in the first segment of partition 0 of topic t. The broker
// must not run.
func (m *member) flipBit(t *testing.T, value string) {
	t.Helper()
	log := filepath.Join(m.dir, "t-0", "00000000000000000000.log")
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	b[bytes.Index(b, []byte(value))] ^= 1
	if err := os.WriteFile(log, b, 0o600); err != nil {
		t.Fatal(err)
	}
}
