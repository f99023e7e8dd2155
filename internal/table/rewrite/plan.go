package rewrite

import (
	"slices"
	"time"

	"varve/internal/table"
)

const (
	fullBytes = 128 << 20 // a file of this size is not merged
	goalBytes = 144 << 20 // of the sources of a full file, which is smaller than their sum
	maxBytes  = 256 << 20

	minSources = 10
	maxSources = 100
	// minGrowth is how many times the rows of its largest source a merged file has, unless it is full. That bounds how
	// often a row is written. Bytes would not do: those of a small file are mostly its footer.
	minGrowth = 8
	// maxSmall is how many files below fullBytes may wait for similar neighbours.
	maxSmall = 100
)

// planMerges returns disjoint groups of neighbours to merge, each with its oldest file first.
func planMerges(files []table.File) (groups [][]table.File) {
	files = inOrder(slices.DeleteFunc(slices.Clone(files), func(f table.File) bool { return f.Bytes >= fullBytes }))
	for rest := files; len(rest) > 0; {
		n := mergeable(rest)
		if n > 0 {
			groups = append(groups, rest[:n])
		}
		rest = rest[max(n, 1):]
	}
	if len(groups) > 0 || len(files) <= maxSmall {
		return groups
	}

	cheapest := files[:minSources]
	for i := range len(files) - minSources + 1 {
		if group := files[i : i+minSources]; size(group) < size(cheapest) {
			cheapest = group
		}
	}
	return [][]table.File{cheapest}
}

// mergeable returns how many of the first files are worth merging, or 0. It takes as many as it can, so that a backlog
// is written once.
func mergeable(files []table.File) (n int) {
	var bytes, rows, largest int64
	for i, f := range files[:min(len(files), maxSources)] {
		bytes, rows, largest = bytes+f.Bytes, rows+f.Rows, max(largest, f.Rows)
		switch {
		case bytes > maxBytes:
			return i
		case bytes >= goalBytes:
			return i + 1
		case i+1 >= minSources && rows >= minGrowth*largest:
			n = i + 1
		}
	}
	return n
}

// inOrder orders files by time, except that each follows those with earlier offsets of its partitions. Otherwise wrong
// timestamps would scatter a partition over the merged files, in ranges that never coalesce. It modifies files.
func inOrder(files []table.File) []table.File {
	slices.SortStableFunc(files, func(a, b table.File) int { return a.MaxTime.Compare(b.MaxTime) })

	type piece struct {
		table.Range
		file int
	}
	const sampled = 4 // ranges of each file
	var pieces []piece
	for i, f := range files {
		for _, r := range f.Ranges[:min(len(f.Ranges), sampled)] {
			pieces = append(pieces, piece{r, i})
		}
	}
	slices.SortFunc(pieces, func(a, b piece) int { return table.CompareRanges(a.Range, b.Range) })
	earlier := make([][]int, len(files))
	for i, p := range pieces {
		if i > 0 && pieces[i-1].Partition == p.Partition {
			earlier[p.file] = append(earlier[p.file], pieces[i-1].file)
		}
	}

	ordered, seen := make([]table.File, 0, len(files)), make([]bool, len(files))
	var visit func(int)
	visit = func(i int) {
		if !seen[i] {
			seen[i] = true
			for _, j := range earlier[i] {
				visit(j)
			}
			ordered = append(ordered, files[i])
		}
	}
	for i := range files {
		visit(i)
	}
	return ordered
}

func size(files []table.File) (bytes int64) {
	for _, f := range files {
		bytes += f.Bytes
	}
	return bytes
}

// A log start that moves all the time would have the same files rewritten again and again. So each table has a token
// bucket for that, of about 1 GB an hour. Cheap files bypass it, and so do those that lose half of their offsets: all
// such rewrites of a file add up to its size.
const (
	cutRate    = 256 << 10 // bytes per second
	cutBurst   = time.Hour // also the longest wait
	cheapBytes = 1 << 20
)

// A retentionPlan takes the rows below the log starts out of a table.
type retentionPlan struct {
	drop, cut []table.File // files with no other rows, and those to rewrite
	postponed bool         // more files are to be rewritten later
	refilled  time.Time    // when the token bucket is full again
}

// planRetention plans for the removed offsets. refilled is that of the last plan that was carried out.
func planRetention(files []table.File, removed []table.Range, refilled, now time.Time) (p retentionPlan) {
	debt := max(refilled.Sub(now), 0)
	allowed := debt < cutBurst
	for _, f := range files {
		switch left := table.Count(table.Subtract(f.Ranges, removed)); {
		case left == table.Count(f.Ranges):
		case left == 0:
			p.drop = append(p.drop, f)
		case f.Bytes <= cheapBytes || 2*left <= table.Count(f.Ranges):
			p.cut = append(p.cut, f)
		case allowed:
			p.cut = append(p.cut, f)
			debt += time.Duration(f.Bytes/cutRate) * time.Second
		default:
			p.postponed = true
		}
	}
	p.refilled = now.Add(min(debt, 2*cutBurst))
	return p
}
