package cli

import (
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"varve/internal/cli/version"
)

// manPagesCommand is hidden, because only the build of packages needs it.
func manPagesCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man-pages DIRECTORY",
		Short:  "Write a manual page for each command",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return writeManPages(args[0]) },
	}
}

// writeManPages writes the help of each command to a file in dir, which it makes if necessary.
func writeManPages(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	// The generator reads help as Markdown. It would drop <default>, and take what is between two
	// stars for emphasis.
	top := Root()
	top.DisableAutoGenTag = true
	eachCommand(top, func(cmd *cobra.Command) {
		cmd.Short = markdownSigns.Replace(cmd.Short)
		cmd.Long = asMarkdown(cmd.Long)
		cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) { f.Usage = markdownSigns.Replace(f.Usage) })
	})

	header := &doc.GenManHeader{Section: "1", Source: "Varve " + version.Current(), Manual: "Varve Manual"}
	return doc.GenManTree(top, header, dir)
}

// markdownSigns escapes the characters that Markdown would not print.
var markdownSigns = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `_`, `\_`, `<`, `\<`, `[`, `\[`, "`", "\\`")

// asMarkdown returns Markdown that reads as the plain text does. Indented lines are tables or
// examples, and keep their layout.
func asMarkdown(plain string) string {
	var lines []string
	wasIndented := false
	for line := range strings.SplitSeq(plain, "\n") {
		isIndented := strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
		if isIndented != wasIndented {
			lines = append(lines, "")
		}
		wasIndented = isIndented

		if isIndented {
			lines = append(lines, "    "+line)
		} else {
			lines = append(lines, markdownSigns.Replace(line))
		}
	}
	return strings.Join(lines, "\n")
}
