package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"varve/backup"
	"varve/internal/test/testpg"
)

// TestARestoreNamesTheLossOfEachGroup: all disks are lost, and a group had read more than the
// bucket has. People read that in a sentence. A program finds it in JSON, and nothing else on
// standard output.
func TestARestoreNamesTheLossOfEachGroup(t *testing.T) {
	const line = `group "billing" had read payments-0 up to offset 47, and goes on from 40: 7 records are not in ` +
		"the bucket\n"
	ctx := context.WithValue(t.Context(), bucketKey{}, newLostCluster(t).Bucket)
	restore := func(format string) (stdout, stderr string, err error) {
		var out, other strings.Builder
		cmd := root()
		cmd.SetArgs([]string{"restore", "--disks-lost", "--url", testpg.URL(t), "--format", format})
		cmd.SetOut(&out)
		cmd.SetErr(&other)
		err = cmd.ExecuteContext(ctx)
		return out.String(), other.String(), err
	}

	_, _, err := restore("xml")
	wantError(t, err, "take text, wide, json or yaml")
	if said, _, err := restore(formatText); err != nil || !strings.Contains(said, line) {
		t.Errorf("%v\n%s", err, said)
	}

	printed, said, err := restore(formatJSON)
	if err != nil || !strings.Contains(said, line) {
		t.Errorf("%v\n%s", err, said)
	}
	var report restoreReport
	err = json.Unmarshal([]byte(printed), &report)
	want := []shownLostRead{{Group: "billing", Topic: "payments", From: 47, To: 40}}
	if err != nil || !slices.Equal(report.SetBack, want) || !slices.Equal(report.LateTopics, []string{"late"}) ||
		report.Adopted != 2 || len(report.Remnants) != 3 || report.MetadataOf.IsZero() {
		t.Errorf("%v\n%s", err, printed)
	}
}

// TestTheTablesOfADrill: they say what is known of each loss, and a group's name stays text.
func TestTheTablesOfADrill(t *testing.T) {
	loss := backup.Loss{
		Tails: []backup.Tail{{Topic: "a", From: 2, End: 9}, {Topic: "b", From: 2, End: 7, AtLeast: true},
			{Topic: "c", From: 2, End: 2, AtLeast: true}},
		Setbacks: []backup.Setback{{Group: "busy", Topic: "a", Now: 7, Restored: 4, WithoutDisks: 2},
			{Group: "\x1b[2J", Topic: "b", Now: 7, Restored: backup.NoOffset, WithoutDisks: backup.NoOffset}}}
	const want = `TOPIC  PARTITION  NOT UPLOADED: LOST WITH ALL DISKS
a      0          offsets 2 to 8
b      0          offsets 2 to 6 at least
c      0          offsets from 2 on, if it has any

GROUP    TOPIC  PARTITION  NOW  AFTER A RESTORE  WITHOUT DISKS
busy     a      0          7    4 (-3)           2 (-5)
\x1b[2J  b      0          7    no offset        no offset
`
	var got strings.Builder
	if err := (&output{formatText}).print(&got, nil, lossTables(loss)...); err != nil || got.String() != want {
		t.Errorf("%v\n%s", err, got.String())
	}
}
