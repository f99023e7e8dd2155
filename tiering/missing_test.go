package tiering_test

import (
	"log/slog"
	"testing"

	"varve/tiering"
)

// TestAMissingObjectIsNamed: a lifecycle rule expired what a topic keeps for ever. Consumers wait,
// for nothing is skipped in silence; the log says once which topic it is, and what to do.
func TestAMissingObjectIsNamed(t *testing.T) {
	t.Parallel()
	var said log
	s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "1"})
	s.produce(1000)
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == 10 })
	must(t, s.bucket.Delete(t.Context(), s.objects()))

	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket,
		Logger: slog.New(slog.NewTextHandler(&said, nil))})
	defer reader.Close()
	s.runUntil(func() bool {
		if _, wait, _ := reader.Read(s.partition.Key(), 0, 10, 1<<20, true); wait != nil {
			<-wait
		}
		return said.count("the bucket has lost an object") > 0
	})

	if said.count("the bucket has lost an object") != 1 ||
		said.count("topic=events partition=0 first_offset=0 end_offset=10") != 1 ||
		said.count("varve tier accept-loss") != 1 {
		t.Errorf("said:\n%s", said.String())
	}
	if start := s.partition.Offsets().LogStart; start != 0 {
		t.Errorf("the log start is %d: what a bucket has lost may come back", start)
	}
}
