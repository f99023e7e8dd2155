package movein

import (
	"testing"
	"testing/synctest"
)

// TestAPassSaysHowFarItIs: the lines go on while nothing comes, and their total grows with records
// that Kafka has got meanwhile.
func TestAPassSaysHowFarItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := make(chan string)
		m := &Move{Say: func(line string) { lines <- line }}
		stop := m.showProgress(1000)
		defer stop()

		for _, step := range []struct {
			offsets, bytes int64
			want           string
		}{
			{400, 10e6, "400 of 1000 offsets, 10.0 MB, 2.0 MB/s"},
			{0, 0, "400 of 1000 offsets, 10.0 MB, 1.0 MB/s"},
			{700, 20e6, "1100 of 1100 offsets, 30.0 MB, 2.0 MB/s"},
		} {
			m.progress.add(step.offsets, step.bytes)
			if got := <-lines; got != step.want {
				t.Errorf("got %q, want %q", got, step.want)
			}
		}
	})
}
