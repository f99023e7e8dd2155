package rebuild

import (
	"cmp"
	"slices"

	"varve/internal/base/reserve"
	"varve/tiering/internal/replay"
)

// A room is disk space for the scratch file of some targets.
type room struct {
	*reserve.Reservation
	dir     string
	targets []*replay.Target // the smallest first
	hasLogs bool             // it is for their local logs, too
}

// takeRoom reserves room for at least one target. It leaves half of the disk to other batches, and to the partitions
// that are served meanwhile.
func (r *tailReplayer) takeRoom(index *replay.Index, targets []*replay.Target) (room, error) {
	bytes, err := replay.ScratchBytes(index, targets)
	if err != nil {
		return room{}, err
	}

	dir, available := r.scratchDir()
	targets = fit(targets, bytes, available/2)

	request := reserve.Request{Dir: dir, Job: "takeover"}
	for _, t := range targets {
		request.Bytes += bytes[t]
	}

	// Logs keep their space until the next uploads, and the scratch file only for now. So where room is scarce, the
	// tails become segments.
	hasLogs := request.Bytes <= available/4
	if hasLogs {
		request.Bytes *= 2
	}
	space, err := r.Disk.Reserve(request)
	return room{space, dir, targets, hasLogs}, err
}

// fit returns the smallest targets that need no more than limit bytes together, but at least one.
func fit(targets []*replay.Target, bytes map[*replay.Target]int64, limit int64) []*replay.Target {
	slices.SortFunc(targets, func(a, b *replay.Target) int { return cmp.Compare(bytes[a], bytes[b]) })
	for i, t := range targets {
		limit -= bytes[t]
		if i > 0 && limit < 0 {
			return targets[:i]
		}
	}
	return targets
}

// scratchDir returns the log directory in which most can be reserved, and that in bytes.
func (r *tailReplayer) scratchDir() (best string, most int64) {
	for _, dir := range r.Config.Dirs {
		if available := r.Disk.Available(dir); best == "" || available > most {
			best, most = dir, available
		}
	}
	return best, most
}
