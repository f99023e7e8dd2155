package replica

import (
	"slices"

	"varve/commitlog"
	"varve/metadata"
)

// Compaction removes tombstones and transaction markers by their age, whether all replicas have them
// or not. A follower that has missed one would keep a deleted key, take an aborted transaction for a
// committed one, or hold its last stable offset back for ever. So the leader has such a follower copy
// the log anew, and keeps tombstones and markers while a follower catches up: or a long copy would
// never end. A broker that is away holds nothing back.

// A copyStart says when a follower was last seen with an empty log. The zero value: never.
type copyStart struct {
	epoch metadata.BrokerEpoch // the next process of that broker may have another log
	purge commitlog.Purge      // of the leader's log
}

// missedPurge reports whether the log of follower id, which ends at offset, may have records whose
// tombstone or marker the leader cannot send any more. now is what an empty follower would get.
func (m *machine) missedPurge(f facts, id metadata.BrokerID, offset int64, now copyStart) bool {
	if !m.leads() || m.followers.followers[id] == nil || offset >= now.purge.End {
		return false
	}

	// Only what is committed is purged, and these replicas have all of that. Purge.End may be higher
	// than need be, and must not cost them their logs.
	if offset >= m.hw && (m.followers.inMaximalISR(id) || slices.Contains(f.partition.ELR, id)) {
		return false
	}
	return m.followers.followers[id].copy != now
}

// copying returns a follower that is catching up, and has yet to reach offset. NoBroker: none.
func (m *machine) copying(f facts, offset int64) metadata.BrokerID {
	if m.leads() {
		for id, follower := range m.followers.followers {
			if end := follower.end; end >= 0 && end < offset && f.eligible(id, follower.epoch) {
				return id
			}
		}
	}
	return metadata.NoBroker
}

// ReplicaBegins notes that the follower on broker id, registered as epoch, has an empty log. The
// caller has checked that this replica leads, and has not read records for the follower yet.
func (p *Partition) ReplicaBegins(id metadata.BrokerID, epoch metadata.BrokerEpoch) {
	p.machine.Lock()
	defer p.machine.Unlock()
	if p.machine.leads() && p.machine.followers.followers[id] != nil {
		p.machine.followers.followers[id].copy = copyStart{epoch, p.Log().Purged()}
	}
}

// ReplicaMissedPurge reports whether the follower on broker id, registered as epoch, has to give up
// its log, which ends at offset. It must not get the records that were read for it before this call.
func (p *Partition) ReplicaMissedPurge(id metadata.BrokerID, epoch metadata.BrokerEpoch, offset int64) bool {
	purge := p.Log().Purged()
	if offset >= purge.End {
		return false // as with nearly every fetch, which must not cost a lock
	}

	f := p.lockMachine()
	missed := p.machine.missedPurge(f, id, offset, copyStart{epoch, purge})
	p.unlockMachine()
	if missed {
		p.manager.cfg.Logger.Warn("a replica may have missed tombstones or transaction markers, and begins anew",
			"topic", p.topic, "partition", p.key.Partition, "replica", id, "offset", offset, "end_offset", purge.End,
			"hint", "nothing to do: it is in sync again when it has copied the log")
	}
	return missed
}

// awaitsCopy reports whether a pass of compaction up to offset has to keep tombstones and markers.
func (p *Partition) awaitsCopy(offset int64) bool {
	offset = max(offset, p.Log().Purged().End)
	id := p.machine.copying(p.lockMachine(), offset)
	p.unlockMachine()
	if id != metadata.NoBroker {
		p.manager.cfg.Logger.Info("tombstones and transaction markers stay until a replica has caught up",
			"topic", p.topic, "partition", p.key.Partition, "replica", id)
	}
	return id != metadata.NoBroker
}
