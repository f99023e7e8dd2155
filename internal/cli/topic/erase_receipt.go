package topic

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"varve/internal/admin"
	"varve/internal/cli/output"
	"varve/internal/textfmt"
)

// A receipt is what the command prints of an erasure.
type receipt admin.Receipt

// failure returns why the command's exit code is not 0.
func (r *receipt) failure() error {
	switch {
	case r.DoneAt == nil && r.DryRun:
		return errors.New("the dry run has not been through all partitions: " + strings.Join(r.Left, "; "))
	case r.DoneAt == nil:
		return fmt.Errorf("erasure %s has not ended, and the brokers go on: %s", r.ID, strings.Join(r.Left, "; "))
	case len(r.Left) > 0:
		return errors.New(strings.Join(r.Left, "; "))
	}
	return nil
}

// print writes the receipt in the format of o.
func (r *receipt) print(out io.Writer, o output.Format) error {
	if o.IsForPrograms() {
		return o.Print(out, r)
	}

	ends := &textfmt.Table{Header: []string{"PARTITION", "BELOW OFFSET"}}
	for _, p := range r.Partitions {
		if p.Below >= 0 {
			ends.Add(p.Partition, p.Below)
		}
	}
	tables := []*textfmt.Table{ends}
	if len(r.Places) > 0 {
		tables = append(tables, r.placesTable())
	}

	kind := "erasure " + r.ID.String()
	if r.DryRun {
		kind = "dry run"
	}
	fmt.Fprintf(out, "%s: %s in topic %s, asked for by %s at %s\n\n", kind, textfmt.Count(r.Keys, "key"), r.Topic,
		textfmt.Printable(r.AskedBy), r.AskedAt.Format(time.RFC3339))
	if err := o.Print(out, r, tables...); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s\n", strings.Join(r.conclusion(), "\n"))
	return err
}

func (r *receipt) placesTable() *textfmt.Table {
	t := &textfmt.Table{Header: []string{"PARTITION", "WHERE", "RECORDS", "OFFSETS", "STATE", "OBJECT OR FILE"}}
	for _, p := range r.Places {
		where := "bucket"
		if p.Broker != nil {
			where = fmt.Sprintf("broker %d", *p.Broker)
		}
		between := textfmt.OffsetRange(p.FirstOffset, p.LastOffset+1)
		if p.Records == 0 {
			between = "damaged"
		}
		name := p.Object + p.File
		if p.Version != "" {
			name += "?versionId=" + p.Version
		}
		if p.Version != "" && p.Records == 0 {
			between = "unreadable"
		}
		t.Add(p.Partition, where, p.Records, between, p.State, textfmt.Printable(name))
	}
	return t
}

// conclusion returns the last lines of the receipt for people.
func (r *receipt) conclusion() (lines []string) {
	if len(r.Places) == 0 && r.DoneAt != nil && len(r.Left) == 0 {
		lines = append(lines, "no record has these keys: a key has to match byte for byte (see --key-encoding)")
	}
	if len(r.Related) > 0 {
		lines = append(lines, "these topics may have the same records, and are not erased with this one: "+
			strings.Join(r.Related, ", "))
	}
	for _, id := range r.Namesakes {
		lines = append(lines, fmt.Sprintf("to erase in a deleted topic %s, repeat the command with --deleted %s",
			r.Topic, id))
	}

	switch {
	case r.DryRun:
		return append(lines, "nothing was changed")
	case !r.Complete:
		return append(lines, "NOT COMPLETE")
	}
	return append(lines, fmt.Sprintf("done at %s: the topic has no such record below these offsets, in the bucket or "+
		"on the brokers %v", r.DoneAt.Format(time.RFC3339), r.Brokers))
}
