package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Name identifies a kind of state. Names appear in JSON output, so they never change.
type Name string

// A Kind is state that all operations treat alike.
type Kind struct {
	Name    Name
	Keys    []string // patterns of keys in the bucket; see placeholders
	Tables  []string // in Postgres
	Files   []string // patterns of paths in a log directory
	Account string   // of cost reports; empty: cost.Other, or the topic for segments
	Large   bool     // it grows with the history, so reading it may take days
	Roles   Roles
}

// An Operation has to cover all kinds.
type Operation string

// The operations.
const (
	Backup  Operation = "backup"
	Restore Operation = "restore"
	Erase   Operation = "erasure"
	Verify  Operation = "verification"
	Collect Operation = "garbage collection" // in the bucket
)

// Roles has a kind's role in each operation.
type Roles map[Operation]Role

// A Role says how a kind takes part in an operation. Without Step and With, it does not.
type Role struct {
	Step bool   // the operation has a step for the kind
	With Name   // the step of that kind covers this one
	Text string // what happens, or why nothing does
}

func step(what string) Role           { return Role{Step: true, Text: what} }
func with(kind Name, how string) Role { return Role{With: kind, Text: how} }
func none(why string) Role            { return Role{Text: why} }

// Order returns the kinds that have a step in op, in the order in which op runs them. It fails unless steps has
// exactly these.
func Order[Step any](op Operation, steps map[Name]Step) ([]Name, error) {
	var first, last []Name
	for _, k := range Kinds {
		_, has := steps[k.Name]
		switch wanted := k.Roles[op].Step; {
		case wanted != has:
			return nil, fmt.Errorf("the steps of %s disagree with the inventory on %s: report this bug", op, k.Name)
		case has && op == Verify && k.Large: // other problems need not wait for days
			last = append(last, k.Name)
		case has:
			first = append(first, k.Name)
		}
	}
	if len(first)+len(last) != len(steps) {
		return nil, fmt.Errorf("%s has a step for a kind that the inventory lacks: report this bug", op)
	}
	return append(first, last...), nil
}

// IsBackedUp reports whether backups have the rows of a SQL table: they do unless its kind says otherwise.
func IsBackedUp(table string) bool {
	return !slices.ContainsFunc(Kinds, func(k Kind) bool {
		return k.Roles[Backup].With != Backups && slices.Contains(k.Tables, table)
	})
}

// A Report says whether an operation has covered all of a kind, whatever it found. The zero value means "not checked".
type Report struct {
	checked bool
	skipped []string
}

// Checked returns the report of a step that has run, and has covered all but what the non-empty reasons say.
func Checked(but ...string) Report {
	return Report{true, slices.DeleteFunc(slices.Clone(but), func(reason string) bool { return reason == "" })}
}

// Skipped returns the report of a step that has not run.
func Skipped(reason string) Report { return Report{skipped: []string{reason}} }

// Reports are those of one operation.
type Reports map[Name]Report

// Unchecked is state that an operation has left out, wholly or in part.
type Unchecked struct {
	Kind   Name   `json:"kind"`
	Reason string `json:"reason"`
}

func (u Unchecked) String() string { return fmt.Sprintf("not checked (%s): %s", u.Kind, u.Reason) }

// Unchecked returns what r does not vouch for, of the kinds that have a step in op.
func (r Reports) Unchecked(op Operation) (all []Unchecked) {
	for _, k := range Kinds {
		switch report := r[k.Name]; {
		case !k.Roles[op].Step:
		case !report.checked:
			all = append(all, Unchecked{k.Name, cmp.Or(strings.Join(report.skipped, "; "),
				fmt.Sprintf("nothing has reported on the %s of %s", op, k.Name))})
		default:
			for _, reason := range report.skipped {
				all = append(all, Unchecked{k.Name, reason})
			}
		}
	}
	return all
}
