package planner

import (
	"slices"

	"varve/metadata"
)

// maxRounds ends a simulation that does not converge, which would be a bug.
const maxRounds = 100

// Simulation is where planning leads.
type Simulation struct {
	// Moves has those of all rounds, in order, without the moves that were running already. A partition
	// may move more than once.
	Moves     []Move
	Blocked   []Blocked       // what is left at the end
	Image     *metadata.Image // at the end
	Rounds    int             // that had moves
	Converged bool
}

// Simulate plans round after round until nothing is left to move. It assumes that replicas on live
// brokers catch up, and that no time passes. It ignores in.MaxMoves, so the controller may choose other
// partitions to the same effect.
func Simulate(in Input) Simulation {
	in.MaxMoves = 0
	var s Simulation
	for caughtUp := false; !s.Converged && s.Rounds < maxRounds; caughtUp = true {
		r := Plan(in)
		s.Moves = append(s.Moves, r.Moves...)
		s.Blocked = r.Blocked
		s.Image = advance(in.Image, r.Moves)
		s.Converged = len(r.Moves) == 0 && (caughtUp || s.Image == in.Image)
		s.Rounds += min(1, len(r.Moves))
		in.Image = s.Image
	}
	return s
}

// advance returns im after moves have started and all replicas have caught up that can.
func advance(im *metadata.Image, moves []Move) *metadata.Image {
	byPartition := make(map[*metadata.Partition]Move, len(moves))
	for _, m := range moves {
		byPartition[im.Partition(m.TopicPartition)] = m
	}
	return mapPartitions(im, func(p *metadata.Partition) *metadata.Partition {
		m, moved := byPartition[p]
		if moved {
			p = metadata.ApplyMove(p, m, im.Brokers, 1)
		}
		if moved || p.MoveReason != "" {
			return metadata.Elect(catchUp(im, p), im.Brokers, metadata.PreferFirst, false, 1)
		}
		return catchUp(im, p)
	})
}

// catchUp returns p with all working replicas in sync, which may finish its reassignment.
func catchUp(im *metadata.Image, p *metadata.Partition) *metadata.Partition {
	if len(p.ISR) == len(p.Replicas) || !im.Live(p.Leader) || p.Recovery == metadata.Recovering {
		return p
	}
	next := *p
	for i, id := range p.Replicas {
		if metadata.Electable(p, i, im.Brokers) && !slices.Contains(p.ISR, id) {
			next.ISR = append(slices.Clip(next.ISR), id)
		}
	}
	return metadata.FinishReassignment(p, &next, im.Brokers, 1)
}

// mapPartitions returns an image with f(p) for each partition p, or im itself if f changes none.
func mapPartitions(im *metadata.Image, f func(*metadata.Partition) *metadata.Partition) *metadata.Image {
	var d metadata.Delta
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if next := f(p); next != p {
				d.Partitions = append(d.Partitions, next)
			}
		}
	}
	if len(d.Partitions) == 0 {
		return im
	}
	next := *im
	_ = next.Derive(im, d) // fails only for partitions that im lacks
	return &next
}
