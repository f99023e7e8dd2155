package share

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

func TestOffsetReset(t *testing.T) {
	t.Parallel()
	ago := func(d time.Duration) config.OffsetReset {
		return config.OffsetReset{Strategy: config.ResetByDuration, Duration: d}
	}
	for name, c := range map[string]struct {
		reset     config.OffsetReset
		forgotten bool
		want      int64
	}{
		"latest":           {want: 2},
		"forgotten latest": {forgotten: true, want: 1},
		"earliest":         {reset: config.OffsetReset{Strategy: config.ResetEarliest}},
		"in the bucket":    {reset: ago(10 * time.Second), want: 1},
		"before 1970":      {reset: ago(1e6 * time.Hour)},
		"after the last":   {reset: ago(0), want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(h *harness) {
				h.settings.OffsetReset = c.reset
				old := h.produce(0, 1)
				advance(time.Minute)
				if row := h.rows[h.key(0)]; c.forgotten {
					row.ResetAt = time.Now()
					h.rows[row.Key] = row
				}
				h.upload(old[0], h.produce(0, 1)[0])
				h.fetch(h.join("a", 1), 1)
				h.equal(h.row().StartOffset, c.want)
			})
		})
	}
}

func TestFirstResponseWaitsForTheStartOffset(t *testing.T) {
	simulate(t, func(h *harness) {
		h.hangs = true
		poll := h.poll(h.join("a", 1), 1, func(r *FetchRequest) { r.Deadline = time.Now() })
		h.produce(0, 1)
		h.equal(ready(poll), "waits")
		advance(storeTimeout)
		h.equal(ready(poll), "")
	})
}

func TestOutageSkipsNothingForLatest(t *testing.T) {
	simulate(t, func(h *harness) {
		h.down, h.settings.OffsetReset = true, config.OffsetReset{}
		h.produce(0, 1)
		a := h.join("a", 1)
		h.equal(h.fetch(a, 9), "")
		h.produce(0, 1)
		h.with(func() { h.down = false })
		h.equal(<-h.poll(a, 9), "0:1-1*1@[1]")
	})
}

func TestOutageStopsLockTime(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 2, 1)
		a := h.join("a", 1)
		h.fetch(a, 2)
		h.with(func() { h.down = true })
		poll := h.poll(h.join("b", 1), 9)
		h.pass(0)
		h.pass(2 * lockTime)
		h.is(h.ack(a, 0, 0, delivery.Accept), kerr.CoordinatorNotAvailable)
		h.equal(ready(poll), "waits")

		h.with(func() { h.down = false })
		h.pass(time.Second)
		h.equal(ready(poll), "0:2-2*1@[2]")
		h.is(h.ack(a, 0, 1, delivery.Accept), nil)
	})
}

func TestAcknowledgementTimesOut(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 1)
		a := h.join("a", 1)
		h.fetch(a, 1)
		h.with(func() { h.hangs = true })
		h.is(h.ack(a, 0, 0, delivery.Accept), kerr.CoordinatorNotAvailable)
	})
}

// Kafka deadlocked by completing requests under the partition's lock (KAFKA-20505).
func TestRequestsCompleteOutsideTheLock(t *testing.T) {
	simulate(t, func(h *harness) {
		h.fetch(h.join("a", 1), 1)
		synctest.Wait()
		p, free := h.m.lookup("g", h.tp[0]), false
		p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects {
			return machine.ReleaseMember("a", func(error) {
				if free = p.mu.TryLock(); free {
					p.mu.Unlock()
				}
			}, now)
		})
		h.equal(free, true)
	})
}

// Claims carry the real leader epoch; Kafka has used placeholders (KAFKA-20694, KAFKA-20743).
func TestLeaderChange(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 3)
		a := h.join("a", 1)
		h.fetch(a, 9)
		h.is(h.ack(a, 1, 1, delivery.Accept), nil)
		poll := h.poll(a, 9)
		h.elect(metadata.NoBroker, 2)
		h.equal(ready(poll), "NOT_LEADER_FOR_PARTITION")
		h.is(h.ack(a, 0, 0, delivery.Accept), kerr.NotLeaderForPartition)

		h.elect(1, 3)
		h.equal(h.fetch(a, 9), "0:0-0*1,2-2*1@[0]")
		h.elect(1, 4)
		h.equal(h.fetch(a, 9), "0:0-0*1,2-2*1@[0]")
		h.with(func() { h.equal(h.rows[h.key(0)].LeaderEpoch, 4) })
	})
}

func TestResetAndDeletion(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 3)
		a := h.join("a", 1)
		h.fetch(a, 9)
		h.with(func() {
			h.rows[h.key(0)] = sharestate.State{Key: h.key(0), StateEpoch: 1,
				Progress: sharestate.Progress{StartOffset: 1}}
		})
		h.is(h.ack(a, 0, 2, delivery.Accept), kerr.NotLeaderForPartition)
		h.equal(h.fetch(a, 9), "0:1-2*1@[0]")

		h.with(func() { delete(h.rows, h.key(0)) })
		h.m.Unload(h.key(0))
		h.equal(h.fetch(a, 9), "UNKNOWN_SERVER_ERROR")
	})
}

func TestTopicDeletion(t *testing.T) {
	simulate(t, func(h *harness) {
		poll := h.poll(h.join("a", 1), 9)
		h.image.Store(&metadata.Image{}) // its log stays, for undelete
		h.m.OnImage(nil)
		h.equal(ready(poll), "UNKNOWN_TOPIC_OR_PARTITION")
		h.equal(len(h.m.loaded()), 0)
	})
}

func TestIdlePartitionsAreUnloaded(t *testing.T) {
	simulate(t, func(h *harness) {
		h.settings.LockDuration = time.Hour
		h.produce(0, 1)
		a := h.join("a", 2)
		h.fetch(a, 9)
		h.pass(idleTimeout)
		h.equal(len(h.m.loaded()), 1)
		h.is(h.ack(a, 0, 0, delivery.Accept), nil)
		h.pass(0)
		h.equal(len(h.m.loaded()), 0)
	})
}

func TestWindowMemory(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 1, 1)
		a := h.join("a", 1)
		h.fetch(a, 1)
		h.m.cfg.Memory.ShareWindows.Charge(1 << 30)
		defer h.m.cfg.Memory.ShareWindows.Release(1 << 30)
		h.equal(h.fetch(h.join("b", 2), 1), "KAFKA_STORAGE_ERROR")
		h.is(h.ack(a, 0, 0, delivery.Accept), nil)
		h.equal(h.fetch(a, 1), "0:1-1*1@[1]")
	})
}

func TestDeadLettersSurviveFailuresAndElections(t *testing.T) {
	simulate(t, func(h *harness) {
		h.settings.DeadLetter.Topic, h.letterErr = "dlq.t", errDown
		h.upload(h.produce(0, 1, 1, 1)...)
		a := h.join("a", 1)
		h.fetch(a, 9)
		h.is(h.ack(a, 0, 0, delivery.Reject), nil)
		h.is(h.ack(a, 1, 1, delivery.Accept), nil)
		h.is(h.ack(a, 2, 2, delivery.Reject), nil)
		h.m.CloseSession(a)
		h.pass(idleTimeout)
		stats, _ := h.m.Stats(h.key(0))
		h.is(stats.DeadLetterErr, errDown)
		h.equal(stats.Archiving, 2)

		h.elect(1, 2)
		h.with(func() { h.letterErr, h.pending = nil, make(chan struct{}) })
		h.pass(0)
		h.with(func() { close(h.pending); h.pending = nil })
		h.pass(time.Second)
		h.equal(h.letters, "[0 2]")
		h.equal(h.row(), sharestate.Progress{StartOffset: 3})
	})
}

func TestSettingsChangeWithTheImage(t *testing.T) {
	simulate(t, func(h *harness) {
		h.settings.MaxRecordLocks = 1
		h.produce(0, 1, 1)
		a := h.join("a", 1)
		h.fetch(a, 9)
		poll := h.poll(a, 9)
		h.with(func() { h.settings.MaxRecordLocks = 2 })
		h.image.Store(&metadata.Image{Topics: h.image.Load().Topics})
		h.m.OnImage(nil)
		h.equal(ready(poll), "0:1-1*1@[1]")
	})
}

func TestNewMemberSeesAResetBeforeTheLeaderIsNotified(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 1, 1, 1)
		a := h.join("a", 1)
		h.fetch(a, 1)
		h.is(h.ack(a, 0, 0, delivery.Accept), nil)
		h.m.CloseSession(a)
		h.with(func() {
			h.rows[h.key(0)] = sharestate.State{Key: h.key(0), StateEpoch: 1,
				Progress: sharestate.Progress{StartOffset: 2}}
		})
		h.equal(h.fetch(h.join("b", 1), 9), "0:2-2*1@[2]")
	})
}

func TestBackoffOutlastsAnElection(t *testing.T) {
	simulate(t, func(h *harness) {
		h.settings.RetryBackoff = time.Minute
		h.produce(0, 1)
		a := h.join("a", 1)
		h.fetch(a, 1)
		h.is(h.ack(a, 0, 0, delivery.Release), nil)
		h.elect(1, 2)
		poll := h.poll(a, 1)
		advance(time.Minute - time.Second)
		h.equal(ready(poll), "waits")
		advance(time.Second)
		h.equal(ready(poll), "0:0-0*2@[0]")
	})
}
