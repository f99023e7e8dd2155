package inventory

import (
	"slices"
	"strings"
	"testing"
)

var operations = []Operation{Backup, Restore, Erase, Verify, Collect}

func TestEveryKindHasEveryRole(t *testing.T) {
	t.Parallel()
	for i, k := range Kinds {
		for _, op := range operations {
			role := k.Roles[op]
			covers := func(other Kind) bool { return other.Name == role.With && other.Roles[op].Step }
			if role.Text == "" || role.With != "" && !slices.ContainsFunc(Kinds, covers) {
				t.Errorf("%s needs a step in %s, a kind with one, or a reason: %+v", k.Name, op, role)
			}
		}
		if k.Roles[Backup].Step && k.Name != Backups {
			t.Errorf("%s: a backup is one dump, and has no other steps", k.Name)
		}
		if k.Keys != nil && k.Prefix() == "" && k.Name != Segments {
			t.Errorf("the keys of %s need a common prefix", k.Name)
		}
		for j, other := range Kinds {
			if i != j && (k.Name == other.Name || k.Prefix() != "" && strings.HasPrefix(other.Prefix(), k.Prefix())) {
				t.Errorf("%s overlaps with %s", k.Name, other.Name)
			}
		}
	}
	if Kinds[0].Name != Backups || Kinds[len(Kinds)-1].Name != Owner {
		t.Error("a restore must fill the database first, and admit brokers last")
	}
}

func TestOrderDemandsExactlyTheSteps(t *testing.T) {
	t.Parallel()
	steps := map[Name]bool{Backups: true, Segments: true, Tails: true, Schemas: true, Owner: true}
	if _, err := Order(Verify, steps); err == nil || !strings.Contains(err.Error(), "tables") {
		t.Errorf("without a step for tables: %v", err)
	}
	steps[Tables] = true
	got, err := Order(Verify, steps)
	if err != nil || !slices.Equal(got, []Name{Backups, Tails, Schemas, Owner, Segments, Tables}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, extra := range []Name{Cache, "unlisted"} {
		steps[extra] = true
		if _, err := Order(Verify, steps); err == nil {
			t.Errorf("a step for %s would never run", extra)
		}
		delete(steps, extra)
	}
}

func TestZeroReportIsNotChecked(t *testing.T) {
	t.Parallel()
	got := Reports{Segments: Checked(""), Tails: Checked("", "a part"), Tables: Skipped("all")}.Unchecked(Erase)
	want := []Unchecked{{Tails, "a part"}, {Tables, "all"}, {Logs, "nothing has reported on the erasure of logs"}}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestPrefixAloneClaimsNothing(t *testing.T) {
	t.Parallel()
	const id = "01234567-89ab-cdef-0123-456789abcdef"
	keys := []string{"", "backup-parts/" + id + "/notes", "tables/" + id + "/" + id + "/data/export.parquet",
		"backup-drillxjson", "old/varve-owner", "varve-owner\n"}
	for _, k := range Kinds {
		keys = append(keys, k.Prefix()+"notes")
	}
	for _, key := range keys {
		if kind := OfKey(key); kind != "" {
			t.Errorf("%s claims %q", kind, key)
		}
	}
}
