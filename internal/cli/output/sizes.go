package output

import (
	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
)

// Sizes is how a command prints bytes in tables. JSON and YAML always have numbers.
type Sizes struct{ withUnits bool }

// AddFlag adds --human-readable to a command.
func (s *Sizes) AddFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&s.withUnits, "human-readable", "H", false, "print sizes with units, as in 1.5 GiB")
}

// Text returns a number of bytes, or a dash for nil.
func (s *Sizes) Text(bytes *int64) string {
	if s.withUnits && bytes != nil {
		return textfmt.Bytes(*bytes)
	}
	return textfmt.OrDash(bytes)
}
