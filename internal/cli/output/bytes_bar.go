package output

import (
	"io"
	"time"

	"github.com/schollz/progressbar/v3"
)

// NewBytesBar returns a progress bar for a number of bytes. It shows only on a terminal.
func NewBytesBar(out io.Writer, total int64) *progressbar.ProgressBar {
	return progressbar.NewOptions64(total, progressbar.OptionSetWriter(out), progressbar.OptionShowBytes(true),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetVisibility(IsTerminal(out)))
}
