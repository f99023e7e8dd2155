package output

import (
	"io"
	"os"

	"golang.org/x/term"

	"varve/internal/base/textfmt"
)

// IsTerminal returns true if a person sees what is written to out.
func IsTerminal(out io.Writer) bool {
	file, isFile := out.(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// Escaped returns a writer that escapes lines if out is a terminal. Files and pipes get exact bytes.
func Escaped(out io.Writer) io.Writer {
	if IsTerminal(out) {
		return &textfmt.EscapeWriter{Out: out}
	}
	return out
}

// UntilHealthyFlag ends a watch at the first run without an error.
const UntilHealthyFlag = "exit-when-healthy"
