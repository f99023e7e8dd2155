package output

import (
	"io"
	"os"

	"golang.org/x/term"
)

// IsTerminal returns true if a person sees what is written to out.
func IsTerminal(out io.Writer) bool {
	file, isFile := out.(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// UntilHealthyFlag ends a watch at the first run without an error.
const UntilHealthyFlag = "exit-when-healthy"
