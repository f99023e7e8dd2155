package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"varve/internal/table"
	"varve/tiering"
)

// neededStates are those of the objects of tables that must exist.
var neededStates = []table.State{table.Staged, table.Live, table.Retired}

// tables checks that the objects of the topics' tables exist and have their sizes.
func (v *Verification) tables(ctx context.Context, topics []Subject) error {
	tables, err := v.Store.Tables().List(ctx)
	for _, t := range tables {
		if i := slices.IndexFunc(topics, func(s Subject) bool { return s.ID == t.Topic }); i >= 0 && err == nil {
			err = v.table(ctx, topics[i], t)
		}
	}
	return err
}

// table discards the lost objects of t, so that brokers write them again.
func (v *Verification) table(ctx context.Context, topic Subject, t table.Table) error {
	sizes := map[string]int64{}
	err := v.bucket.List(ctx, t.Prefix(), "", func(o tiering.ObjectInfo) bool { sizes[o.Key] = o.Size; return true })
	if err != nil {
		return err
	}
	var lost, problems []string
	checked := 0
	for o, err := range v.Store.Tables().Objects(ctx, table.Filter{Prefix: t.Prefix(), States: neededStates}) {
		var problem string
		if err == nil && sizes[o.Key] != o.Bytes {
			problem, err = v.tableProblem(ctx, o)
		}
		if err != nil {
			return err
		}
		if checked++; problem != "" {
			lost, problems = append(lost, o.Key), append(problems, problem)
		}
	}

	repair := "brokers write it again from the topic"
	if len(lost) > 0 {
		if err := v.Store.Tables().Discard(ctx, t, table.Discard{Keys: lost, Grace: time.Hour}); err != nil {
			repair = fmt.Sprintf("the brokers could not be told: %v", err)
		}
	}
	for i, key := range lost {
		err := v.Note(Result{Topic: topic.Name, Restorable: topic.Restorable, Table: true, Object: key,
			Problem: problems[i], Repair: repair})
		if err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(v.Out, "checked the sizes of %d objects of the table of %s\n", checked, topic.Name)
	return err
}

// tableProblem says what is wrong with an object that differs from a listing, which is out of date by now.
func (v *Verification) tableProblem(ctx context.Context, o table.Object) (string, error) {
	info, err := v.bucket.Stat(ctx, o.Key)
	if err == nil && info.Size != o.Bytes {
		return fmt.Sprintf("%s has %d bytes instead of %d", o.Key, info.Size, o.Bytes), nil
	}
	if !errors.Is(err, tiering.ErrNotFound) {
		return "", err
	}
	for _, err := range v.Store.Tables().Objects(ctx, table.Filter{Prefix: o.Key, States: neededStates}) {
		return o.Key + " is missing", err
	}
	return "", nil
}
