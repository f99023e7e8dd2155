package output

import (
	"io"
	"time"

	"github.com/schollz/progressbar/v3"
)

// UnknownTotal is the total of work whose end is not known.
const UnknownTotal = -1

// A Progress shows in one line of a terminal how far some work is, and how fast it goes. A nil
// meter shows nothing.
type Progress struct{ bar *progressbar.ProgressBar }

// NewProgress returns a meter that counts units up to total, or nil unless isShown.
func NewProgress(out io.Writer, isShown bool, total int64, units string) *Progress {
	if !isShown || total == 0 {
		return nil
	}
	// Without a time of its own, the spinner is drawn only by add, and never between other output.
	bar := progressbar.NewOptions64(total, progressbar.OptionSetWriter(out), progressbar.OptionShowCount(),
		progressbar.OptionShowIts(), progressbar.OptionSetItsString(units), progressbar.OptionSetWidth(20),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionSetSpinnerChangeInterval(0))

	// The library would start its clock at the first add, and take that work for done in no time.
	bar.StartWithoutRender()
	return &Progress{bar}
}

// Add counts units that are done.
func (m *Progress) Add(units int) {
	if m != nil && units > 0 {
		_ = m.bar.Add(units) // it only draws
	}
}

// Clear empties the line for other output. The next add may draw it again.
func (m *Progress) Clear() {
	if m != nil {
		_ = m.bar.Clear() // it only draws
	}
}
