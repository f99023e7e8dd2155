package textfmt

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// A Table is a part of the output for people.
type Table struct {
	Title  string // empty: none
	Header []string
	Rows   [][]string
	Wide   []string // the columns of header that only the format wide has
}

// Add adds a row, a value for each column.
func (t *Table) Add(values ...any) {
	row := make([]string, len(values))
	for i, value := range values {
		// Users choose many of the texts, so none may have a code that a terminal obeys.
		row[i] = Printable(fmt.Sprint(value))
		if row[i] == "" {
			row[i] = "-"
		}
	}
	t.Rows = append(t.Rows, row)
}

// Print writes the table, with its columns aligned.
func (t *Table) Print(out io.Writer, wide bool) error {
	if t.Title != "" {
		fmt.Fprintf(out, "%s\n%s\n", t.Title, strings.Repeat("=", len(t.Title)))
	}

	isLeftOut := map[int]bool{}
	for i, name := range t.Header {
		for _, only := range t.Wide {
			isLeftOut[i] = isLeftOut[i] || only == name && !wide
		}
	}

	aligned := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, row := range append([][]string{t.Header}, t.Rows...) {
		var shown []string
		for i, cell := range row {
			if !isLeftOut[i] {
				shown = append(shown, cell)
			}
		}
		if len(shown) > 0 {
			fmt.Fprintln(aligned, strings.Join(shown, "\t"))
		}
	}
	return aligned.Flush()
}
