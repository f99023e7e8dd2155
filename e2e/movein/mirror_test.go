//go:build e2e

package movein

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
)

// mirrorTopics matches all topics that the test of MirrorMaker has in Kafka.
const mirrorTopics = `.*mirrored|mm2-.*|.*heartbeats|.*\.internal`

// mirrorSettings are those of docs/migration.md for both directions, in a hurry.
const mirrorSettings = `clusters=kafka,varve
kafka.bootstrap.servers=%s
varve.bootstrap.servers=%s
kafka->varve.enabled=true
varve->kafka.enabled=true
topics=mirrored
groups=mirrored
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
emit.checkpoints.interval.seconds=1
refresh.groups.interval.seconds=1
emit.heartbeats.enabled=false
offset.lag.max=0
offset.storage.partitions=1
status.storage.partitions=1
plugin.discovery=service_load
kafka.plugin.discovery=service_load
varve.plugin.discovery=service_load
replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
`

// mirrored is how many records each cluster has for the other one.
const mirrored = 20

// startMirrorMaker gives both clusters a topic and a group, and has MirrorMaker 2 copy each to the
// other one until the test ends.
func startMirrorMaker(t *testing.T, kafka, varve *side) {
	t.Helper()
	for _, s := range []*side{kafka, varve} {
		s.create("mirrored", 1)
		s.write(s.client(), "mirrored", s.name, mirrored)
		s.commit("mirrored", "mirrored", mirrored)
	}

	dir := t.TempDir()
	settings := filepath.Join(dir, "mm2.properties")
	kafka.must(nil, os.WriteFile(settings, fmt.Appendf(nil, mirrorSettings, kafka.addr, varve.addr), 0o600))
	log, err := os.Create(filepath.Join(dir, "mm2.log"))
	kafka.must(nil, err)

	cmd := exec.Command(filepath.Join(testcluster.Root(t), "testdata/clients/clients.sh"), "mirror", settings)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = testcluster.DieWithParent()
	kafka.must(nil, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
		_ = log.Close()
		if said, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("MirrorMaker said:\n%s", said[max(0, len(said)-8000):])
		}
	})
}

// checkMirrored waits until MirrorMaker has copied the topic and the group one way.
func checkMirrored(t *testing.T, from, to *side) {
	t.Helper()
	topic := from.name + ".mirrored"
	testcluster.Eventually(t, patience, func() error {
		ends, err := to.admin.ListEndOffsets(to.ctx, topic)
		if end := ends[topic][0].Offset; end < mirrored {
			return fmt.Errorf("%s has %d records of %s: %v", to.name, end, topic, err)
		}
		offsets, err := to.admin.FetchOffsets(to.ctx, "mirrored")
		if o, _ := offsets.Lookup(topic, 0); o.At < 1 {
			return fmt.Errorf("the group in %s has no offset of %s: %v", to.name, topic, err)
		}
		return nil
	})

	same := func(a, b entry) bool { return a.key == b.key && a.value == b.value && a.ms == b.ms }
	got := to.read(topic, uncommitted)[0]
	if want := from.read("mirrored", uncommitted)[0]; !slices.EqualFunc(got, want, same) {
		t.Errorf("%s has %v, want %v", to.name, got, want)
	}
}

// commit has a group go on at an offset of partition 0, as after a record of leader epoch 0.
func (s *side) commit(group, topic string, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, 0)
	testcluster.Eventually(s.t, patience, func() error { return s.admin.CommitAllOffsets(s.ctx, group, offsets) })
}
