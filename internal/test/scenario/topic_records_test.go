package scenario

import (
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// TestRemovedRecordsComeBack: somebody shortens a topic's retention by mistake, and then deletes
// records. They come back as another topic, and a consumer reads them from the first one on. The
// broker is killed before it has made the logs of that topic.
func TestRemovedRecordsComeBack(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startKillable(t, fastRetention)
	c.create(smallSegments)
	c.fill(large, 0, 6)
	awaitTiered(t, c.client, 5)

	// Each segment has one record. Three of them are enough for this setting.
	c.set("flights", "retention.bytes=1500000")
	c.awaitStart(3)
	c.deleteRecords(4)

	const restore = "topic restore flights --records "
	c.says(restore+"--dry-run", "retention.bytes")
	c.says(restore + "--as flights-removed")
	c.lose()
	c.refuses(restore+"--as flights-removed", "already exists")
	c.start(0)
	c.wantOffsets("flights-removed", large, offsetsIn(0, 4))
}

// TestRestoredRecordsHaveSettingsAndGroups: the new topic has the settings of the original, except
// those that would lose its records. The step that the command names brings a group there.
func TestRestoredRecordsHaveSettingsAndGroups(t *testing.T) {
	t.Parallel()
	c := startQuiet(t, fastBackups)
	c.commit(10)
	moment := backedUpMoment(t, c.brokers[0]).Format(time.RFC3339Nano)
	c.deleteRecords(20)
	c.commit(25)

	// The first restore has the records uploaded.
	c.says("topic restore flights --records --as first")
	c.set("flights", "max.message.bytes=4321", "retention.ms=86400000", "retention.bytes=1000000",
		"cleanup.policy=compact,delete", noUploads, "remote.storage.enable=false")

	step := strings.Join(testcli.Advice(t, c.says("topic restore flights --records --as back"), "group seek"), " ")
	c.awaitSeek(strings.NewReplacer("GROUP", "billing", "MOMENT", moment).Replace(step),
		`back +0 +- +10 +-\nthe offsets are set`)
	c.wantSettings("back", "max.message.bytes=4321", "retention.ms=-1", "retention.bytes=-1", "cleanup.policy=delete",
		"remote.log.copy.disable=false", "remote.storage.enable=true")
}
