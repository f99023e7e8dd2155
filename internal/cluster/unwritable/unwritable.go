// Package unwritable is the state of brokers that cannot write to a log directory or to the bucket, and the rules by
// which they give way. Each broker records its own in broker_config, so every image has them. Leaders keep replicas
// in such directories out of the ISR, and thereby out of preferred elections. The package is pure.
package unwritable

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/metadata"
)

// StoreID is the broker id whose settings are a Set.
const StoreID metadata.BrokerID = -5

// A Reason is why a directory cannot be written.
type Reason string

// The reasons. Full and Stuck end by themselves, and Failed with a restart.
const (
	Full   Reason = "full"
	Stuck  Reason = "stuck"
	Failed Reason = "failed"
)

// A Dir is a log directory.
type Dir struct {
	ID     metadata.DirID
	Path   string
	Reason Reason // empty: it can be written
}

// Explain returns one line with cause and remedy for d, which belongs to broker id.
func (d Dir) Explain(id metadata.BrokerID) string {
	text := "has failed: repair or replace its disk, and restart the broker"
	if d.Reason == Full {
		text = "is full: free space on its disk, or enlarge it"
	}
	if d.Reason == Stuck {
		text = "does not respond: check its disk"
	}
	return fmt.Sprintf("log directory %s of broker %d %s", d.Path, id, text)
}

// A Set maps "broker/epoch/directory" to "reason path", and "broker/bucket/epoch" to a BucketAccess. The epoch voids
// what an earlier process has left. A Set is immutable, and nil is empty.
type Set map[string]string

// In returns the set of all brokers.
func In(im *metadata.Image) Set { return im.BrokerConfigs[StoreID] }

// NewSet returns the set of those of a broker's dirs that have a Reason.
func NewSet(id metadata.BrokerID, epoch metadata.BrokerEpoch, dirs []Dir) Set {
	s := Set{}
	for _, d := range dirs {
		if d.Reason != "" {
			s[prefix(id, epoch)+d.ID.String()] = string(d.Reason) + " " + d.Path
		}
	}
	return s
}

func prefix(id metadata.BrokerID, epoch metadata.BrokerEpoch) string {
	return fmt.Sprintf("%d/%d/", id, epoch)
}

// OfBroker returns the entries of broker id, in whichever epoch.
func (s Set) OfBroker(id metadata.BrokerID) Set {
	own := maps.Clone(s)
	maps.DeleteFunc(own, func(key, _ string) bool { return !strings.HasPrefix(key, fmt.Sprintf("%d/", id)) })
	return own
}

// Dirs returns the unwritable directories of b, which may be nil, by path. It costs nothing if s is empty.
func (s Set) Dirs(b *metadata.Broker) (dirs []Dir) {
	if len(s) == 0 || b == nil {
		return nil
	}
	own := prefix(b.ID, b.Epoch)
	for key, value := range s {
		if name, found := strings.CutPrefix(key, own); found {
			id, _ := uuid.Parse(name) // NewSet wrote it
			reason, path, _ := strings.Cut(value, " ")
			dirs = append(dirs, Dir{ID: id, Path: path, Reason: Reason(reason)})
		}
	}
	slices.SortFunc(dirs, func(a, b Dir) int { return strings.Compare(a.Path, b.Path) })
	return dirs
}

// HasDir reports whether b cannot write to dir.
func (s Set) HasDir(b *metadata.Broker, dir metadata.DirID) bool {
	return len(s) > 0 && b != nil && s[prefix(b.ID, b.Epoch)+dir.String()] != ""
}

// DirOf returns the unwritable directory that has b's replica of p. A replica whose directory is not
// known yet may be in any that b has registered.
func (s Set) DirOf(p *metadata.Partition, b *metadata.Broker) (Dir, bool) {
	for _, d := range s.Dirs(b) {
		i := slices.Index(p.Replicas, b.ID)
		if i >= 0 && (p.Dirs[i] == d.ID || p.Dirs[i] == uuid.Nil && slices.Contains(b.Dirs, d.ID)) {
			return d, true
		}
	}
	return Dir{}, false
}

// HasReplica reports whether b has a replica of p that cannot be written.
func (s Set) HasReplica(p *metadata.Partition, b *metadata.Broker) bool {
	_, found := s.DirOf(p, b)
	return found
}

// CanYield reports whether broker id is in the ISR of p with a replica that may be in dir, and another
// member can lead and write. Without one, leaving would gain nothing, and cost a copy that can be read.
func (s Set) CanYield(p *metadata.Partition, id metadata.BrokerID, dir metadata.DirID,
	brokers map[metadata.BrokerID]*metadata.Broker) bool {
	if !slices.Contains(p.ISR, id) {
		return false
	}
	if at := p.Dirs[slices.Index(p.Replicas, id)]; at != dir && at != uuid.Nil {
		return false
	}
	for i, r := range p.Replicas {
		if r != id && slices.Contains(p.ISR, r) && metadata.Electable(p, i, brokers) && !s.HasReplica(p, brokers[r]) {
			return true
		}
	}
	return false
}

// Yield returns p without broker id in its ISR, and with a leader that can write. REQUIRES: CanYield.
func (s Set) Yield(p *metadata.Partition, id metadata.BrokerID, brokers map[metadata.BrokerID]*metadata.Broker,
	minISR int) *metadata.Partition {
	brokers = maps.Clone(brokers)
	for _, r := range p.Replicas {
		if r == id || s.HasReplica(p, brokers[r]) {
			b := *brokers[r]
			b.InShutdown = true // it has its log, and is not elected
			brokers[r] = &b
		}
	}
	return metadata.WithoutBroker(p, id, brokers, minISR, false)
}
