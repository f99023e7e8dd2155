package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
)

// reconcile brings p to what the newest image wants of it. One goroutine at a time does so for a
// partition, and the next one sees what has changed meanwhile.
func (m *Manager) reconcile(p *Partition) {
	p.work.Lock()
	defer p.work.Unlock()
	defer m.waiters.Touch(p.key)

	if m.ctx.Err() != nil || p.removed.Load() {
		return
	}

	if p.failed.Load() != nil {
		if p.log.Load() != nil && p.dir().Failure() != nil {
			return // only a restart brings it back
		}
		// The newest image may make it work again: an unclean election gives a lost log up, and a
		// log that could not be led in one leader epoch may be led in a later one.
		p.failed.Store(nil)
	}

	if err := m.open(p, p.want.Load()); err != nil {
		m.offline(p, err)
		return
	}

	led := p.role.Load()
	m.pursue(p, imageEvent{})
	p.applyPath()
	if r := p.role.Load(); r.leads() && r.epoch == led.epoch && p.anyOutside() {
		m.isr.enqueue(p) // the image may allow another replica to join
	}
}

// pursue hands e to the machine, and runs the errands that follow from it and from their answers,
// until nothing is left to do. REQUIRES: p.work.
func (m *Manager) pursue(p *Partition, e event) {
	run := &errands{m: m, p: p}
	for events := []event{e}; len(events) > 0; events = events[1:] {
		todo, err := p.step(events[0])
		if err != nil {
			m.offline(p, err)
			return
		}

		for _, x := range todo {
			if answer := x.by(run); answer != nil {
				events = append(events, answer)
			}
		}
	}

	if p.failed.Load() == nil {
		p.pause = 0
	}
}

// offline takes p out of service, because its log cannot be opened or changed. It is tried again
// after a pause, since a full disk may have room by then, unless the log is lost or its directory
// has failed.
func (m *Manager) offline(p *Partition, err error) {
	log := m.cfg.Logger.With("topic", p.topic, "partition", p.key.Partition, "error", err)
	p.fail(err)
	switch {
	case errors.Is(err, errLogLost):
		if !m.awaitsTakeover(p) {
			log.Error("partition is offline")
		}
		m.pursue(p, failedEvent{lost: m.has(dirOf(p.want.Load().state, m.cfg.Self))})
	case errors.Is(err, errDirFailed):
		log.Error("partition is offline")
	case !p.waiting.Swap(true):
		m.yield(p)
		p.pause = min(max(2*p.pause, leastOpenPause), mostOpenPause)
		log.Error("partition is offline, and will be tried again", "pause", p.pause)

		// p.work guards p.pause, and the goroutine does not hold it yet.
		again := time.After(p.pause)
		m.running.Go(func() {
			select {
			case <-again:
				p.waiting.Store(false)
				m.reconcile(p)
			case <-m.ctx.Done():
			}
		})
	}
}

// yield has another broker lead p, if one is in sync: this one cannot. It does not wait for that.
func (m *Manager) yield(p *Partition) {
	s := p.want.Load().state
	if s.Leader != m.cfg.Self || len(s.ISR) == 1 || p.yields.Swap(true) {
		return
	}

	m.running.Go(func() {
		defer p.yields.Store(false)
		m.retry(p, s.LeaderEpoch, "giving a partition to another broker", func() error {
			if p.failed.Load() == nil { // it works again
				return nil
			}
			return m.store.YieldPartition(m.ctx, p.key, m.cfg.Self, s.LeaderEpoch)
		})
	})
}

// open opens p's log unless that is done, and gives it the configuration and the log start of w.
func (m *Manager) open(p *Partition, w *wanted) error {
	if p.log.Load() == nil {
		if err := m.openLog(p, w); err != nil {
			return err
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.log.Load()
	l.SetConfig(m.logConfig(w.config))
	l.SetRemoteCompacted(w.state.CompactedOffset)
	return l.SetLogStart(w.state.LogStartOffset)
}

// openLog finds the log directory for p's log, and opens the log there or makes it. Errors that
// wrap errLogLost or errDirFailed are final, after others it may be called again.
func (m *Manager) openLog(p *Partition, w *wanted) error {
	name := p.name()
	if err := m.takeBack(name, w.state); err != nil {
		return err
	}
	dir, err := m.place(name, w.state, p.refused)
	if err != nil {
		return err
	}

	// After a crash each log may have to be read and checked. The slots are for each
	// directory, so that a disk that hangs holds up only its own logs.
	o := m.opening[dir]
	o.logs.Add(1)
	defer o.logs.Add(-1)
	o.slots <- struct{}{}
	defer func() { <-o.slots }()

	l, err := dir.OpenLog(name, p.key.TopicID, m.logConfig(w.config), p.durable)

	// The directory has the log, so no other directory may begin it anew.
	if err != nil && dir.Failure() != nil && dir.Has(name) {
		return fmt.Errorf("%w: %w", errDirFailed, err)
	}

	if err != nil && !dir.Has(name) { // a full disk, perhaps: the next call tries another directory
		if p.refused == nil {
			p.refused = map[*commitlog.Dir]bool{}
		}
		p.refused[dir] = true
	}
	if err != nil {
		return err
	}

	p.refused = nil
	l.SetRemoteCompacted(w.state.CompactedOffset)
	saved := m.remembered(name, w.state, dir)

	if assigned, counts := m.assigned(w.state); counts && assigned != dir.ID() {
		m.cfg.Logger.Info("the log was moved to another log directory", "topic", p.topic, "partition", p.key.Partition,
			"to", dir.Path())
	}

	p.note(openedEvent{end: l.End(), saved: saved, lacking: lacking(l, w.state.LogStartOffset, saved),
		suspect: suspectFrom(l)})
	p.log.Store(l) // last: readers that find the log find its high watermark, too
	m.fulfil(p)
	return nil
}

// lacking returns the first offset that l had durably once and cannot give back, -1: it has
// everything. saved is the high watermark that its disk remembers. Nobody misses what is below
// logStart.
//
// A replica that lacks something leaves those that count, in sync or eligible, if there are others
// (metadata.WithoutLacking). With varve.durability=async a short log is normal after a power cut,
// and nobody knows who has most. Then:
//
//   - One replica is short: it waits for one that is not, follows it, and nothing is lost.
//   - Some are: the same.
//   - All are: each that comes back leaves, but for the last one, which leads with what it has. If
//     that one never comes back, the partition waits for an unclean election.
//   - There is one replica, or nobody else counts: it leads with what it has.
//   - The log start is above the end: what is missing below it does not count, and a leader begins
//     there.
//   - Replicas are being moved: those that are added count when they are in sync, those that are to
//     go until they are gone.
func lacking(l *commitlog.Log, logStart, saved int64) int64 {
	if from, lost := l.Lacking(); lost && from >= logStart {
		return from // a damaged batch, perhaps, with sound ones behind it
	}
	if end := max(l.End(), logStart); end < saved {
		return end
	}
	return -1
}

// uploadPasses is for how many intervals of looking for segments to upload a new one is not
// compacted.
const uploadPasses = 4

// SmallLog is the size in bytes below which compaction does not wait for uploads: the log is
// uploaded as a whole within seconds.
const SmallLog = 64 << 20

func (m *Manager) logConfig(t *config.Topic) commitlog.Config {
	ms := config.Milliseconds
	age := t.SegmentMs
	if t.CleanupCompact {
		age = min(age, t.MaxCompactionLagMs) // what is in the active segment is not compacted
	}
	uploadTime := time.Duration(0)
	if t.RemoteCopy {
		uploadTime = uploadPasses * m.cfg.Broker().TierTaskInterval
	}
	return commitlog.Config{
		SegmentBytes: t.SegmentBytes, SegmentAge: ms(age), SegmentJitter: ms(t.SegmentJitterMs),
		IndexIntervalBytes: t.IndexIntervalBytes, SegmentIndexBytes: t.SegmentIndexBytes,
		ProducerIDExpiration: ms(m.cfg.Broker().ProducerIDExpirationMs), FileDeleteDelay: ms(t.FileDeleteDelayMs),
		Compaction: commitlog.Compaction{MinDirtyRatio: t.MinCleanableDirtyRatio, MinLag: ms(t.MinCompactionLagMs),
			MaxLag: ms(t.MaxCompactionLagMs), DeleteRetention: ms(t.DeleteRetentionMs), UploadTime: uploadTime,
			UploadBytes: SmallLog},
	}
}

// makeWay moves logs of another topic that have the name of one of this topic aside. While this
// broker was down, the topic may have been restored under a name that the other one had. That one's
// log must not pass for the home of this one, which would begin there anew.
func (m *Manager) makeWay(name string, topicID metadata.TopicID) error {
	for _, d := range m.cfg.Dirs {
		if d.Failure() != nil {
			continue
		}
		if err := d.MakeWay(name, topicID); err != nil {
			return err
		}
	}
	return nil
}

// takeBack puts the log of a partition back if it was put away when its topic was deleted, and no
// directory has another one.
func (m *Manager) takeBack(name string, s *metadata.Partition) error {
	if err := m.makeWay(name, s.TopicID); err != nil {
		return err
	}
	if m.home(name, s) != nil {
		return nil
	}

	// A log that counts is where Postgres knows it. Another directory may have an older one, from
	// an earlier deletion.
	assigned, counts := m.assigned(s)
	for _, d := range m.cfg.Dirs {
		if d.Failure() != nil || counts && d.ID() != assigned {
			continue
		}
		taken, err := d.TakeBack(name, s.TopicID)
		if taken {
			m.cfg.Logger.Info("a log that was set aside is in use again", "log", name, "dir", d.Path())
		}
		if taken || err != nil {
			return err
		}
	}
	return nil
}

// dropUnopened puts the log of a deleted topic away that was not open yet. Under its old name
// nobody would find it if the topic is restored under another one.
func (m *Manager) dropUnopened(p *Partition, forgotten bool) {
	for _, d := range m.cfg.Dirs {
		if err := d.KeepUnopened(p.name(), p.key.TopicID, forgotten); err != nil {
			m.cfg.Logger.Error("stray logs could not be moved aside", "dir", d.Path(), "error", err)
		}
	}
}

// drop ends p and removes its log: the topic was deleted, or else the replica was moved to another
// broker. The log of a deleted topic is kept if that may be restored. With forgotten, the database
// has lost commits and may just not know the partition. Then the log is set aside, for it may be
// the last copy.
func (m *Manager) drop(p *Partition, deleted, forgotten bool) {
	// A move needs p.work for its last step, so it has to end before that is held here.
	p.stopMove()
	p.work.Lock()
	defer p.work.Unlock()

	m.unfollow(p)
	if deleted {
		p.fail(kerr.UnknownTopicOrPartition)
	} else {
		p.fail(kerr.NotLeaderForPartition) // a producer that waits finds the new leader
	}

	// The takeover may still fall short of this log. The next start removes it, or sets it aside.
	state := m.image.Load().Partition(p.key)
	if !deleted && m.stopping.Load() && state != nil && state.Recovery == metadata.Recovering {
		return
	}

	if deleted && p.log.Load() == nil {
		m.dropUnopened(p, forgotten)
	}
	if l := p.log.Load(); l != nil {
		p.mu.Lock() // no append is under way
		defer p.mu.Unlock()
		remove := p.dir().Remove
		restored := deleted && m.image.Load().Partition(p.key) != nil
		switch {
		case forgotten:
			remove = p.dir().SetLogAside
		case restored || deleted && m.cfg.Broker().Undelete > 0:
			remove = p.dir().Keep
		}
		if err := remove(l); err != nil {
			m.cfg.Logger.Error("log of a deleted partition not removed", "topic", p.topic, "partition", p.key.Partition,
				"error", err)
		}
	}
}
