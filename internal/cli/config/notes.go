package config

import (
	"fmt"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/config"
)

// noteWithoutEffect names the harmless settings without effect on standard error.
func noteWithoutEffect(cmd *cobra.Command, set map[string]string) {
	cfg, _ := config.Examine(set) // the caller reports the mistakes
	for _, note := range cfg.Notes() {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", textfmt.Printable(note))
	}
}
