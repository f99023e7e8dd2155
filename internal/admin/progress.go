package admin

import (
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// NewBytesBar returns a progress bar for a number of bytes. It shows if a terminal looks at it.
func NewBytesBar(all int64) *progressbar.ProgressBar {
	return progressbar.NewOptions64(all, progressbar.OptionSetWriter(os.Stderr), progressbar.OptionShowBytes(true),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetVisibility(term.IsTerminal(int(os.Stderr.Fd()))))
}
