//go:build e2e

package console

import (
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// dragTheScrubber takes the slider at its right end, and lets go of it at a quarter of the history.
func (s *shop) dragTheScrubber() {
	s.reloadUntil("topics/orders", "#counted", "1,200 records")
	checkStay := s.watchForLeaving()
	s.do(leftButton(chromedp.MousePressed, s.pointIn(".bars input", 0.999)))

	// On the way the bars before the slider fade, and the page stays.
	var at point
	for _, share := range []float64{0.76, 0.26} {
		at = s.pointIn(".bars input", share)
		s.do(leftButton(chromedp.MouseMoved, at))
		s.await(fmt.Sprint("the bars have faded up to ", share), fmt.Sprintf(
			`document.querySelectorAll('.bars .past').length ===
			Math.floor(%g * document.querySelectorAll('.bars rect').length)`, share))
		checkStay("the drag")
	}
	s.lookIn("drag-wide-light", "light")
	promised := s.sliderTime()

	s.follow(leftButton(chromedp.MouseReleased, at))
	s.seeReplayFrom(promised)
	s.see("#counted output", "From "+promised.Format(time.DateTime))

	// An arrow key moves the slider, and only Enter opens the page.
	s.tabTo(".bars input")
	checkStay = s.watchForLeaving()
	s.do(chromedp.KeyEvent(strings.Repeat(kb.ArrowRight, 8)))
	checkStay("an arrow key")
	later := s.sliderTime()
	if !later.After(promised) {
		s.t.Errorf("the arrow keys have moved the slider from %v to %v", promised, later)
	}
	s.follow(chromedp.KeyEvent(kb.Enter))
	s.seeReplayFrom(later)
}

// sliderTime returns the time that the scrubber names, which is cut to whole seconds.
func (s *shop) sliderTime() time.Time {
	s.t.Helper()
	words, _, _ := strings.Cut(s.text("#counted output"), ";")
	at, err := time.Parse("From "+time.DateTime, words)
	s.must(err)
	return at
}

// seeReplayFrom checks that the page begins with the first order from the slider's time on. An
// order of that very second may lie before the slider, which has milliseconds.
func (s *shop) seeReplayFrom(slider time.Time) {
	s.t.Helper()
	shown, err := time.Parse("2006-01-02 15:04:05.000", s.text(".record time"))
	s.must(err)
	for _, at := range s.times {
		if at.Equal(shown) && !at.Before(slider) {
			return
		}
		if at.After(slider) {
			s.t.Errorf("the slider said %v, and the replay begins at %v, not at %v", slider, shown, at)
			return
		}
	}
	s.t.Errorf("no order is as new as the slider's %v", slider)
}

// countWithoutReading checks that the scrubber fetches no record, and downloads nothing from the
// bucket. It has to come before other pages, which would fill the cache.
func (s *shop) countWithoutReading() {
	// Each partition has records in the bucket alone, and in both tiers.
	for _, page := range []string{"topics/orders/tier?partition=0", "topics/orders/tier?partition=1"} {
		s.reloadUntil(page, notOnDisk, "· in the bucket")
		s.reloadUntil(page, "main", "in the bucket · on disk")
	}

	testcluster.Eventually(s.t, patience, func() error {
		starts := s.localStarts()
		before := s.bytesRead()
		answer, err := http.Get(s.root + "topics/orders/scrubber")
		s.must(err)
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		s.must(err)

		read := s.bytesRead() - before
		switch {
		case !strings.Contains(string(page), "<strong>1,200</strong>"):
			return fmt.Errorf("the scrubber says %.300s", page)
		case s.localStarts() != starts:
			return errors.New("a segment has left the disk during the count, and so may have been downloaded")
		case read != 0:
			s.t.Errorf("the scrubber has read %v bytes of records", read)
		}
		return nil
	})
}

// localStarts returns the sum of the offsets at which the leaders' disks begin.
func (s *shop) localStarts() (sum int64) {
	starts, err := s.admin.ListLocalLogStartOffsets(s.t.Context(), "orders")
	s.must(errors.Join(err, starts.Error()))
	starts.Each(func(start kadm.ListedOffset) { sum += start.Offset })
	return sum
}

// bytesRead returns how much the brokers have downloaded from the bucket, and sent to consumers.
func (s *shop) bytesRead() (sum float64) {
	for _, b := range s.cluster.Brokers() {
		sum += b.Metric(s.t, "varve_tier_fetch_bytes_total") +
			b.Metric(s.t, "kafka_server_brokertopicmetrics_bytesout_total")
	}
	return sum
}

// hoverOverSegments compares what the map says of the two oldest segments of partition 1 with the
// orders, and with the objects in the bucket.
func (s *shop) hoverOverSegments() {
	// The field last keeps the map so short that no block stands for several segments.
	s.reloadUntil("topics/orders/tier?partition=1&last=200", ".lanes a:nth-child(2)", "· in the bucket")
	postgres := testpg.Connect(s.t, s.cluster.Postgres.URL())
	first := 0
	for _, block := range []string{".lanes a:nth-child(1)", ".lanes a:nth-child(2)"} {
		const row = " FROM remote_segment WHERE partition = 1 AND state = 1 AND base_offset = $1"
		end := testpg.Value[int](s.t, postgres, "SELECT end_offset"+row, first)
		object := s.object(testpg.Value[string](s.t, postgres, "SELECT segment_id::text"+row, first))

		size := fmt.Sprintf("%.1f kB", float64(len(object))/1000)
		if len(object) < 1000 {
			size = fmt.Sprintf("%d B", len(object))
		}

		s.hover(block)
		s.see(".says", fmt.Sprintf("Offsets %d to %d · in the bucket", first, end-1))
		s.see(".says", fmt.Sprintf("newest record %s · %s · CRC-32C %08x", s.times[2*end-1].Format(time.DateTime),
			size, crc32.Checksum(object, crc32.MakeTable(crc32.Castagnoli))))
		first = end
	}
	s.lookIn("hover-wide-light", "light")
}

// object returns the records of a segment, as the bucket has them.
func (s *shop) object(segmentID string) (object []byte) {
	s.t.Helper()
	s.must(filepath.WalkDir(s.bucket, func(path string, _ fs.DirEntry, _ error) (err error) {
		if strings.HasSuffix(path, segmentID+".log") {
			object, err = os.ReadFile(path)
		}
		return err
	}))
	if object == nil {
		s.t.Fatalf("the bucket lacks segment %s", segmentID)
	}
	return buckettest.Content(object)
}

// searchByKeyboard goes from the first page to the bytes of one record, without the mouse.
func (s *shop) searchByKeyboard() {
	s.do(chromedp.MouseEvent(chromedp.MouseMoved, 0, 0)) // where it points at nothing
	s.open("")
	s.enter(`header a[href$="/topics"]`)
	s.skipHeader()
	s.enter(`a[href$="/orders"]`)

	// Only the bucket has this order, and no other order has its header.
	s.tabTo("[name=q]")
	s.do(chromedp.KeyEvent("shop-window"))
	s.tabTo("[name=in]")
	s.do(chromedp.KeyEvent("h"))
	s.enter("#reading button")
	s.await("the search was in the headers", `location.search.includes('in=headers')`)

	// On a busy machine a search may end early, and offers to go on.
	for s.text("#none") == "Nothing was found so far." {
		s.click("a[rel=next]")
	}
	s.await("the search has found one record", `document.querySelectorAll('.record').length === 1`)
	s.see(".record .value", fmt.Sprintf(`"order":%d,`, fromTheWindow))

	s.tabTo(".skip")
	s.do(chromedp.KeyEvent(kb.Enter))
	s.tabTo(".record summary")
	s.do(chromedp.KeyEvent(kb.Enter))
	s.await("the record shows its header",
		`document.querySelector('.record[open] .headers')?.innerText.match(/^source\s+shop-window\s*$/) != null`)
	s.look("search")

	s.enter(".record p a")
	s.enter(`a[href$="view=hex"]`)
	s.see("#value", `00000000  7b 22 6f 72 64 65 72 22  3a 37 2c 22 69 74 65 6d  |{"order":7,"item|`)
	s.see(".headers dd", hex.Dump([]byte("shop-window")))
	s.look("hex")
	s.resize(phone)
	s.await("a phone keeps the four lines of the hex whole", `(value => {
		const text = document.createRange();
		text.selectNodeContents(value);
		return new Set([...text.getClientRects()].map(line => line.top)).size === 4;
	})(document.querySelector('#value'))`)
	s.resize(desk)

	// The tier map tells the keyboard what it tells the mouse, and a block leads to its records.
	s.enter(`.tabs a[href$="/tier"]`)
	s.tabTo(".lanes a")
	s.see(".says", "Offsets 0 to ")
	s.follow(chromedp.KeyEvent(kb.Enter))
	s.see(".record .value", `"order":0,`)
}
