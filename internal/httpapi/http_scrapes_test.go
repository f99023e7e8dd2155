package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/test/testwait"
)

// beginScrape asks for the metrics, and reads no more of the answer than its beginning. A pipe has
// no buffer, so the scrape lasts until the caller reads the rest.
func beginScrape(t *testing.T, l pipeListener) *http.Response {
	t.Helper()
	c := l.dial()
	if _, err := io.WriteString(c, "GET /metrics HTTP/1.1\r\nHost: broker\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// TestScrapesAreBounded: several Prometheus servers are answered at the same time, but not any
// number of them. Scrapers that stop reading lose their places.
func TestScrapesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewRegistry()
		lags := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "lag"}, []string{"partition"})
		for partition := range 5000 {
			lags.WithLabelValues(fmt.Sprint(partition)).Set(1)
		}
		reg.MustRegister(lags)

		h := NewServer(reg, &Guard{}, slog.New(slog.DiscardHandler))
		l := make(pipeListener)
		go func() { _ = h.Serve(l) }() // ends with close
		defer h.Close()

		for i := range maxScrapes {
			if answer := beginScrape(t, l); answer.StatusCode != http.StatusOK {
				t.Fatalf("beside %d others, a scrape gets %s", i, answer.Status)
			}
		}
		if answer := beginScrape(t, l); answer.StatusCode != http.StatusServiceUnavailable {
			t.Fatalf("one scrape too many gets %s", answer.Status)
		}

		isServed := func() bool { return beginScrape(t, l).StatusCode == http.StatusOK }
		if !testwait.Poll(scrapeTimeout, 25*time.Second, isServed) {
			t.Error("scrapers that do not read keep their places")
		}
	})
}
