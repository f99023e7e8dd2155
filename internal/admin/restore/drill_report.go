package restore

import (
	"errors"
	"fmt"
	"time"

	"varve/backup"
	"varve/internal/base/textfmt"
	"varve/internal/inventory"
)

// A DrillReport is what JSON says of a drill.
type DrillReport struct {
	MetadataOf  time.Time   `json:"metadata_of"`
	AgeSeconds  float64     `json:"age_seconds"`
	Seconds     float64     `json:"seconds"` // that the restore has taken
	Adopted     int         `json:"segments_taken_over"`
	Read        int         `json:"segments_read"`
	Findings    []string    `json:"findings"`
	NotUploaded []localTail `json:"not_uploaded"`
	Groups      []setback   `json:"groups"`

	Differences []difference `json:"differences"`
	Tails       tailReport   `json:"tails"`

	NotChecked []inventory.Unchecked `json:"not_checked,omitempty"` // Findings says nothing about this

	outcome backup.Outcome
}

// Tables returns what a restore would lose and change, for people.
func (r *DrillReport) Tables() []*textfmt.Table {
	return append(lossTables(r.outcome.Loss), differenceTables(r.Differences)...)
}

// Err returns an error if the drill has found damage. A cluster at work always has a loss, and
// differences for a minute after each change, so these do not count.
func (r *DrillReport) Err() error {
	if len(r.Findings) == 0 {
		return nil
	}
	if len(r.Findings) == len(r.Tails.Damaged) {
		return errors.New("tail objects are damaged, so a restore would lack their records until segments have them: " +
			"find out what changes objects in the bucket")
	}
	if r.outcome.Partitions+r.outcome.Segments == 0 && r.outcome.SchemaChanges > 0 {
		return errors.New("a restore would lack schemas: run `varve tier verify`, which repairs their objects")
	}
	if r.outcome.Partitions+r.outcome.Segments == 0 {
		return errors.New("the newest backup is damaged: the controller replaces it within an hour; find out what " +
			"deletes or changes objects in the bucket")
	}
	return fmt.Errorf("a restore would lack something of %d partitions, and %d segments are unreadable or differ",
		r.outcome.Partitions, r.outcome.Segments)
}

// A localTail is a backup.Tail. The end is one past the last offset.
type localTail struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"first_offset"`
	End       int64  `json:"end_offset"`
	AtLeast   bool   `json:"at_least"`
}

// A setback is a backup.Setback. nil stands for no offset.
type setback struct {
	Group        string `json:"group"`
	Topic        string `json:"topic"`
	Partition    int32  `json:"partition"`
	Now          int64  `json:"offset"`
	Restored     *int64 `json:"after_restore"`
	WithoutDisks *int64 `json:"without_disks"`
}

// reportDrill returns the outcome of a drill for programs.
func reportDrill(out backup.Outcome, differences []difference) *DrillReport {
	report := &DrillReport{MetadataOf: out.TakenAt.UTC(), AgeSeconds: out.Age.Seconds(), Seconds: out.Took.Seconds(),
		Adopted: out.Adopted, Read: out.Read, Findings: append([]string{}, out.Findings...),
		NotUploaded: []localTail{}, Groups: []setback{}, Differences: differences, outcome: out}
	for _, tail := range out.Tails {
		report.NotUploaded = append(report.NotUploaded, localTail(tail))
	}
	for _, b := range out.Setbacks {
		report.Groups = append(report.Groups, setback{b.Group, b.Topic, b.Partition, b.Now,
			nilIfNegative(b.Restored), nilIfNegative(b.WithoutDisks)})
	}
	return report
}

// nilIfNegative has JSON say null of an offset or a timestamp that does not exist.
func nilIfNegative(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

// lossTables returns what a restore would lose, for people.
func lossTables(loss backup.Loss) []*textfmt.Table {
	tails := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "NOT UPLOADED: LOST WITH ALL DISKS"}}
	for _, t := range loss.Tails {
		tails.Add(t.Topic, t.Partition, describeTail(t))
	}
	if len(loss.Tails) == 0 {
		tails.Header = []string{"the bucket has all records"}
	}

	groups := &textfmt.Table{Header: []string{"GROUP", "TOPIC", "PARTITION", "NOW", "AFTER A RESTORE", "WITHOUT DISKS"}}
	for _, b := range loss.Setbacks {
		groups.Add(b.Group, b.Topic, b.Partition, b.Now, describeSetback(b.Now, b.Restored),
			describeSetback(b.Now, b.WithoutDisks))
	}
	if len(loss.Setbacks) == 0 {
		groups.Header = []string{"all groups would keep their offsets"}
	}
	return []*textfmt.Table{tails, groups}
}

func describeTail(t backup.Tail) string {
	switch {
	case !t.AtLeast:
		return "offsets " + textfmt.OffsetRange(t.From, t.End)
	case t.From < t.End:
		return "offsets " + textfmt.OffsetRange(t.From, t.End) + " at least"
	}
	return fmt.Sprintf("offsets from %d on, if it has any", t.From)
}

func describeSetback(now, then int64) string {
	if then == backup.NoOffset {
		return "no offset"
	}
	return fmt.Sprintf("%d (%+d)", then, then-now)
}
