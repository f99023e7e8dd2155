package backup_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/bucket/compaction"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// putOrdinary stores a bundle with a CompactedTo.
func (h *history) putOrdinary(name string, b tiering.Bundle, compactedTo int64) {
	b.Segment.CompactedTo = compactedTo
	b.Segment.IdxBytes = int64(len(b.Encode()))
	h.segments[name] = b.Segment
	h.put(h.t, b)
}

// compact stores a result of a pass that has looked up to offset to.
func (h *history) compact(name string, base, end, to int64, inputs string) {
	h.putOrdinary(name, h.bundle(name, base, end, metadata.CauseCompaction, inputs), to)
}

// handOver stores a segment of a log that ends at offset to. The last one has a list.
func (h *history) handOver(name string, base, end, to int64, replaces, list string) {
	b := h.bundle(name, base, end, snapshot, replaces)
	b.Copy = append([]uuid.UUID{}, h.ids(list)...)
	h.putOrdinary(name, b, to)
}

// commitResult has the backup know a result, and hold its inputs.
func (h *history) commitResult(name, inputs string) {
	ok, err := h.store.AdoptEdit(h.t.Context(), metadata.SegmentEdit{Partition: h.topic, Fence: metadata.Unfenced(),
		Cause: metadata.CauseRestore, Reason: metadata.ReasonCompacted, Remove: h.ids(inputs),
		Add: []metadata.RemoteSegment{h.segments[name]}})
	if !ok || err != nil {
		h.t.Fatal(ok, err)
	}
}

// A compactedOutcome is what a restore makes of a compacted partition. holes lists the offsets that it reports.
type compactedOutcome struct {
	outcome
	compactedOffset int64
	holes           string
}

func (h *history) wantCompacted(want compactedOutcome) {
	h.t.Helper()
	d := h.want(want.outcome)
	found, err := h.store.Holes(h.t.Context(), d.Missing)
	must(h.t, err)
	holes := ""
	for _, hole := range found {
		holes += fmt.Sprintf("[%d,%d)", hole.From, hole.To)
	}
	im, err := h.store.Snapshot(h.t.Context())
	must(h.t, err)
	if offset := im.Partition(h.topic).CompactedOffset; offset != want.compactedOffset || holes != want.holes {
		h.t.Errorf("compacted up to %d with holes %q, want %d and %q", offset, holes, want.compactedOffset, want.holes)
	}
}

// TestAdoptionOfResults: in each story the backup has the uploads a and b, with the offsets 0 to 19. Missing segments
// count as doomed here, until KeepMissing.
func TestAdoptionOfResults(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, story := range map[string]func(h *history) compactedOutcome{
		"passes have swept their inputs": func(h *history) compactedOutcome {
			h.upload("c", 20, 30)
			h.compact("r1", 0, 20, 30, "a b")
			h.upload("d", 30, 40)
			h.compact("r2", 0, 30, 40, "r1 c")
			h.sweep("a b r1")
			return compactedOutcome{outcome{live: "d r2", doomed: "a b c"}, 40, ""}
		},
		"the log ends before the records that a pass has relied on": func(h *history) compactedOutcome {
			h.compact("r1", 0, 10, 20, "a")
			h.upload("c", 20, 30)
			h.compact("r2", 0, 20, 30, "r1 b")
			h.sweep("c")
			return compactedOutcome{outcome{live: "b r1", doomed: "a r2"}, 20, ""}
		},
		"it does, and an input is gone": func(h *history) compactedOutcome {
			h.upload("c", 20, 30)
			h.compact("r", 0, 20, 30, "a b")
			h.sweep("a c")
			return compactedOutcome{outcome{live: "r", doomed: "a b"}, 30, "[20,30)"}
		},
		"the backup knows these records, so the log goes on behind them": func(h *history) compactedOutcome {
			h.compact("r", 0, 10, 20, "a")
			h.sweep("b")
			return compactedOutcome{outcome{live: "r", doomed: "a b"}, 20, "[10,20)"}
		},
		"a restored cluster has given these offsets to other records": func(h *history) compactedOutcome {
			h.upload("c", 20, 30)
			h.compact("r", 0, 20, 30, "a b")
			h.sweep("c")
			h.takeOver()
			h.elect(1000, 20)
			h.upload("d", 20, 40)
			return compactedOutcome{outcome{live: "a b d", left: "r", why: backup.Diverged}, 0, ""}
		},
		"a result is lost": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.commitResult("r", "a b")
			h.sweep("r")
			return compactedOutcome{outcome{live: "a b", doomed: "r"}, 20, ""}
		},
		"so is one of its inputs": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.commitResult("r", "a b")
			h.sweep("r b")
			return compactedOutcome{outcome{doomed: "a b r"}, 20, "[0,20)"}
		},
		"an input stays only for a fork": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.commitResult("r", "a b")
			h.putTombstone("a")
			h.sweep("r")
			return compactedOutcome{outcome{doomed: "a b r"}, 20, "[0,20)"}
		},
		"a repair has brought the inputs back, and a pass has rewritten one": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.commitResult("r", "a b")
			h.compact("a1", 0, 10, 20, "a")
			h.sweep("r a")
			return compactedOutcome{outcome{live: "a1 b", doomed: "a r"}, 20, ""}
		},
		"so, and a fork keeps the damaged result": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.commitResult("r", "a b")
			h.compact("a1", 0, 10, 20, "a")
			h.putTombstone("r")
			return compactedOutcome{outcome{live: "a1 b", doomed: "a r"}, 20, ""}
		},
		"the backup does not know that result": func(h *history) compactedOutcome {
			h.compact("r", 0, 20, 20, "a b")
			h.putTombstone("r")
			return compactedOutcome{outcome{live: "a b", doomed: "r"}, 0, ""}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHistory(t)
			h.upload("a", 0, 10)
			h.upload("b", 10, 20)
			h.commit("a b", "")
			h.wantCompacted(story(h))
		})
	}
}

// TestAdoptionAfterACopy: in each story the backup is of feature level 4, and has the copy a and b, with the offsets 0
// to 19. No part of a copy stays beside a log that was handed over.
func TestAdoptionAfterACopy(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, story := range map[string]func(h *history) compactedOutcome{
		"the log is handed over": func(h *history) compactedOutcome {
			h.upload("c", 20, 30)
			h.handOver("h1", 0, 5, 35, "a b c", "")
			h.handOver("h2", 5, 35, 35, "a b c", "h1 h2")
			h.upload("d", 35, 40)
			return compactedOutcome{outcome{live: "d h1 h2", doomed: "a b c"}, 35, ""}
		},
		"that was interrupted": func(h *history) compactedOutcome {
			h.handOver("h1", 0, 10, 20, "a b", "")
			return compactedOutcome{outcome{live: "a b", doomed: "h1"}, 0, ""}
		},
		"the next leader has done it": func(h *history) compactedOutcome {
			h.handOver("x1", 0, 10, 20, "a b", "")
			h.handOver("x2", 10, 20, 20, "a b", "x1 x2")
			h.elect(1, 20)
			h.handOver("h", 0, 25, 25, "a b", "h")
			return compactedOutcome{outcome{live: "h", doomed: "a b x1 x2"}, 25, ""}
		},
		"a pass has followed": func(h *history) compactedOutcome {
			h.handOver("h1", 0, 5, 20, "a b", "")
			h.handOver("h2", 5, 20, 20, "a b", "h1 h2")
			h.compact("r", 0, 5, 20, "h1")
			h.sweep("h1")
			return compactedOutcome{outcome{live: "h2 r", doomed: "a b"}, 20, ""}
		},
		"only results are left, and a fork keeps the copy": func(h *history) compactedOutcome {
			h.handOver("h1", 0, 5, 20, "a b", "")
			h.handOver("h2", 5, 20, 20, "a b", "h1 h2")
			h.compact("r1", 0, 5, 20, "h1")
			h.compact("r2", 5, 20, 20, "h2")
			h.sweep("h1 h2")
			return compactedOutcome{outcome{live: "r1 r2", doomed: "a b"}, 20, ""}
		},
		"a segment of the handover is lost": func(h *history) compactedOutcome {
			h.handOver("h1", 0, 10, 20, "a b", "")
			h.handOver("h2", 10, 20, 20, "a b", "h1 h2")
			h.sweep("b h1")
			return compactedOutcome{outcome{live: "h2", doomed: "a b"}, 20, "[0,10)"}
		},
		"the leader had only the end of the log": func(h *history) compactedOutcome {
			h.handOver("h", 10, 30, 30, "b", "a h")
			return compactedOutcome{outcome{live: "a h", doomed: "b"}, 30, ""}
		},
		"a pass has rewritten half of the copy": func(h *history) compactedOutcome {
			h.compact("r", 0, 10, 20, "a")
			h.sweep("a")
			return compactedOutcome{outcome{live: "b r", doomed: "a"}, 20, ""}
		},
		"it has, after a handover had failed": func(h *history) compactedOutcome {
			h.handOver("h1", 0, 10, 20, "a b", "")
			h.handOver("h2", 10, 20, 20, "a b", "h1 h2")
			h.compact("r", 0, 10, 20, "a")
			return compactedOutcome{outcome{live: "b r", doomed: "a h1 h2"}, 20, ""}
		},
		"it has, of a later copy": func(h *history) compactedOutcome {
			h.inCopy("n1", 0, 10, snapshot, "a b", "")
			h.inCopy("n2", 10, 25, snapshot, "a b", "n1 n2")
			h.compact("r", 0, 10, 25, "n1")
			return compactedOutcome{outcome{live: "n2 r", doomed: "a b n1"}, 25, ""}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHistory(t)
			storeLevel(t, h.url, feature.Takeover)
			h.inCopy("a", 0, 10, snapshot, "", "")
			h.inCopy("b", 10, 20, snapshot, "", "a b")
			h.commit("a b", "")
			want := story(h)
			h.wantCompacted(want)

			im, err := h.store.Snapshot(t.Context())
			must(t, err)
			if level := im.FeatureLevel(); (level == feature.BucketCompaction) != (want.compactedOffset > 0) {
				t.Errorf("feature level %d", level)
			}
			live, err := h.store.LiveSegments(t.Context(), h.topic, 0, 10)
			must(t, err)
			for _, row := range live {
				if row.IsOfCopy() && row.CompactedTo > 0 {
					t.Errorf("%+v counts as a copy", row)
				}
			}
		})
	}
}

func storeLevel(t *testing.T, url string, level feature.Level) {
	t.Helper()
	testpg.Exec(t, url, fmt.Sprintf(`INSERT INTO broker_config (broker_id, name, value) VALUES (-2, '%s', '%d')
		ON CONFLICT (broker_id, name) DO UPDATE SET value = excluded.value`, feature.Name, level))
}

// TestInputsComeBackOnlyBeforeTheirTime: their return takes the horizons, and ends a running pass. Those that the
// sweeper has claimed, or that are older than the horizon, stay away.
func TestInputsComeBackOnlyBeforeTheirTime(t *testing.T) {
	t.Parallel()
	h, ctx, leader := newHistory(t), t.Context(), metadata.Fence{Leader: 1}
	h.upload("a", 0, 10)
	h.upload("b", 10, 20)
	h.commit("a b", "")
	h.compact("a1", 0, 10, 20, "a")
	h.commitResult("a1", "a")
	state, now, err := h.store.CompactionState(ctx, h.topic)
	must(t, err)
	h.compact("b1", 10, 20, 20, "b")
	h.commitResult("b1", "b")
	state.CleanOffset = 20
	state.Horizon, state.Pending = compaction.Horizon{Offset: 10, At: now}, compaction.Horizon{Offset: 20}
	must(t, h.store.SaveCompactionState(ctx, h.topic, leader, state))
	revive := func(input, result string, fence metadata.Fence) error {
		return h.store.ReviveInputs(ctx, metadata.SegmentEdit{Partition: h.topic, Fence: fence,
			Cause: metadata.CauseRepair, Add: []metadata.RemoteSegment{h.segments[input]}, Remove: h.ids(result)})
	}

	if revive("a", "a1", leader) == nil {
		t.Error("an input from before the horizon is back")
	}
	if revive("b", "b1", metadata.Fence{Leader: 1, Epoch: 1}) == nil {
		t.Error("a broker that does not lead has brought an input back")
	}
	must(t, revive("b", "b1", leader))
	if h.store.SaveCompactionState(ctx, h.topic, leader, state) == nil {
		t.Error("a pass has finished that has not seen the input")
	}
	state, _, err = h.store.CompactionState(ctx, h.topic)
	if err != nil || state.CleanOffset+state.Horizon.Offset+state.Pending.Offset > 0 {
		t.Errorf("%+v, %v", state, err)
	}

	h.compact("b2", 10, 20, 20, "b")
	h.commitResult("b2", "b")
	_, _, err = h.store.SegmentsToDelete(ctx, 0, time.Hour, 10)
	must(t, err)
	if revive("b", "b2", leader) == nil {
		t.Error("an input is back that is being deleted")
	}
}

// TestAnImportOfACompactedTopic: its segments may lack records in favour of any that it has brought.
func TestAnImportOfACompactedTopic(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t), t.Context()
	for _, level := range []feature.Level{feature.Takeover, feature.BucketCompaction} {
		storeLevel(t, r.url, level)
		tp, name := metadata.TopicPartition{TopicID: uuid.New()}, fmt.Sprint("state-", level)
		must(t, r.store.BeginIncoming(ctx, tp.TopicID, name))
		for _, seg := range []metadata.RemoteSegment{segmentOf(tp, 0), segmentOf(tp, 10)} {
			must(t, r.store.AnnounceIncoming(ctx, seg))
			must(t, r.store.CommitIncoming(ctx, seg))
		}
		must(t, r.store.Arrive(ctx, postgres.Arrival{ID: tp.TopicID, Name: name, Replicas: 1, Compacted: true,
			Partitions: []postgres.ArrivingPartition{{End: 20}}}))

		im, err := r.store.Snapshot(ctx)
		must(t, err)
		live, err := r.store.LiveSegments(ctx, tp, 0, 1)
		must(t, err)
		want := map[feature.Level]int64{feature.BucketCompaction: 20}[level]
		if live[0].CompactedTo != want || im.Partition(tp).CompactedOffset != want ||
			live[0].IsOfCopy() != (want == 0) {
			t.Errorf("level %d: %+v in %+v", level, live[0], im.Partition(tp))
		}
	}
}
