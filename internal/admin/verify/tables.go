package verify

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"time"

	"varve/internal/bucket/buckets"
	"varve/internal/inventory"
	"varve/internal/table"
	"varve/tiering"
)

// neededBelow selects the objects of tables that must exist.
func neededBelow(prefix string) table.Filter {
	return table.Filter{Prefix: prefix, States: []table.State{table.Staged, table.Live, table.Retired}, NoRanges: true}
}

// eachTable calls f for the tables of topics, until it fails.
func (v *Verification) eachTable(ctx context.Context, topics []Subject,
	f func(context.Context, Subject, table.Table) error) error {
	tables, err := v.Store.Tables().List(ctx)
	for _, t := range tables {
		if i := slices.IndexFunc(topics, func(s Subject) bool { return s.ID == t.Topic }); i >= 0 && err == nil {
			err = f(ctx, topics[i], t)
		}
	}
	return err
}

func (v *Verification) addTableBytes(ctx context.Context, _ Subject, t table.Table) error {
	for o, err := range v.Store.Tables().Objects(ctx, neededBelow(t.Prefix())) {
		if err != nil {
			return err
		}
		v.total += o.Bytes
	}
	return nil
}

// tables verifies the tables of topics.
func (v *Verification) tables(ctx context.Context, topics []Subject) (inventory.Report, error) {
	err := v.eachTable(ctx, topics, v.table)
	return inventory.Checked(leftOut("the content of %s outside the sample, or in --report from an earlier run",
		v.unreadOfTables, "object")), err
}

// table checks the objects of t, and discards the lost ones, so that brokers write them again.
func (v *Verification) table(ctx context.Context, topic Subject, t table.Table) error {
	var lost []Result
	var checked, read int
	for o, err := range v.Store.Tables().Objects(ctx, neededBelow(t.Prefix())) {
		if err != nil {
			return err
		}
		whole := !v.soundKeys[o.Key] && v.Sample.next()
		found := Result{Topic: topic.Name, Restorable: topic.Restorable, Table: true, Object: o.Key, Bytes: o.Bytes}
		for range 3 { // as for segments
			if found.Problem, err = v.tableProblem(ctx, o, whole); err == nil {
				break
			}
		}
		if checked++; found.Problem != "" {
			lost = append(lost, found)
		} else if whole && err == nil {
			read++
			err = v.Note(found)
		}
		if err != nil {
			return err
		}
		_ = v.bar.Add64(o.Bytes) // it only draws
	}

	if err := v.discard(ctx, t, lost); err != nil {
		return err
	}
	v.unreadOfTables += checked - read - len(lost)
	_, err := fmt.Fprintf(v.Out, "checked %d objects of the table of %s, %d of them only by their size\n", checked,
		t.Label(topic.Name), checked-read-len(lost))
	return err
}

// discard takes the lost objects out of a table, and reports them.
func (v *Verification) discard(ctx context.Context, t table.Table, lost []Result) error {
	if len(lost) == 0 {
		return nil
	}
	d := table.Discard{Grace: time.Hour}
	for _, found := range lost {
		d.Keys = append(d.Keys, found.Object)
	}
	t, err := v.Store.Tables().Get(ctx, t) // the Fence may have changed during the reads
	if err == nil {
		err = v.Store.Tables().Discard(ctx, t, d)
	}
	for _, found := range lost {
		if found.Repair = "brokers write it again from the topic"; err != nil {
			found.Repair = fmt.Sprintf("the brokers could not be told: %v", err)
		}
		if err := v.Note(found); err != nil {
			return err
		}
	}
	return nil
}

// tableProblem says what is wrong with an object: with its size, and if whole is set, with its bytes.
func (v *Verification) tableProblem(ctx context.Context, o table.Object, whole bool) (string, error) {
	info, err := v.bucket.Stat(ctx, o.Key)
	if err == nil && info.Size != o.Bytes {
		return fmt.Sprintf("%s has %d bytes instead of %d", o.Key, info.Size, o.Bytes), nil
	}
	if err == nil && whole {
		err = v.readTableObject(ctx, o.Key)
	}
	if errors.Is(err, tiering.ErrChecksum) {
		return o.Key + " does not match its checksum", nil
	} else if !errors.Is(err, tiering.ErrNotFound) {
		return "", err
	}
	for _, err := range v.Store.Tables().Objects(ctx, neededBelow(o.Key)) { // it may have expired meanwhile
		return o.Key + " is missing", err
	}
	return "", nil
}

func (v *Verification) readTableObject(ctx context.Context, key string) error {
	body, err := v.bucket.Get(ctx, key, 0, -1)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err = io.Copy(sum, buckets.RateLimitedReader{Ctx: ctx, R: body, Limit: v.limit})
	if err == nil && !strings.Contains(key, table.ChecksumTag(sum.Sum32())) {
		return tiering.ErrChecksum
	}
	return err
}
