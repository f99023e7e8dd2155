package postgres_test

import (
	"sync"
	"sync/atomic"

	"varve/membership"
	"varve/metadata"
)

// A disk is a log directory without logs. It outlives its brokers, as disks do.
type disk struct {
	id         metadata.DirID
	generation atomic.Int64
	hangs      atomic.Bool
	looks      int
}

func (d *disk) ID() metadata.DirID { return d.id }
func (d *disk) Generation() int64  { return d.generation.Load() }
func (d *disk) Advance() error     { d.generation.Add(1); return nil }
func (d *disk) Disown() error      { panic("no test has a copy of this disk") }

func (d *disk) Look(patience int) (stuck bool) {
	if d.looks++; !d.hangs.Load() {
		d.looks = 0
	}
	return d.looks >= patience
}

var disks sync.Map // *disk by id

// disksOf returns the disks that r names.
func disksOf(r metadata.Registration) (all []membership.Disk) {
	for _, id := range r.Dirs {
		d, _ := disks.LoadOrStore(id, &disk{id: id})
		all = append(all, d.(*disk))
	}
	return all
}
