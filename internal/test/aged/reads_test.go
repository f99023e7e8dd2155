package aged_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// OFFSET and TIME stand for a record in the middle of the history.
var (
	commands = []string{
		"cluster status --config", "cluster health", "cluster info", "cluster plan", "cluster logdirs describe",
		"cluster partitions list", "group list", "group describe readers", "group seek readers --to TIME --dry-run",
		"table list", "table describe orders", "tier cost", "tier cost orders --set retention.ms=90d",
		"tier explain orders", "tier explain fork", "topic list", "topic describe orders",
		"topic describe-storage orders", "topic deleted", "topic consume orders -p 0 -n 1 -o OFFSET",
		"topic consume orders -p 0 -n 1 -o @TIME",
	}
	pages = []string{
		"/metrics", "/console/cluster", "/console/topics", "/console/groups", "/console/group?name=readers",
		"/console/deleted", "/console/cost", "/console/brokers/1", "/console/topics/fork/tier",
	}
	topicPages = []string{
		"", "?from=TIME", "/scrubber", "/record?partition=0&offset=OFFSET", "/partitions", "/tier", "/table", "/why",
		"/settings", "/setting?name=retention.ms&value=90d", "/consumers", "/delete", "/rebuild", "/export", "/fork",
	}
)

// read measures the commands and pages that only read.
func (s *survey) read() {
	offset := s.orders.Offset(s.orders.Segments / 2)
	middle := strings.NewReplacer("OFFSET", fmt.Sprint(offset),
		"TIME", time.UnixMilli(s.orders.Time(offset)).UTC().Format(time.RFC3339))
	measure := func(name string, work func(string)) {
		work(middle.Replace(name)) // a young cluster would have more of its history cached
		s.runs[name] = []run{s.measure(func() { work(middle.Replace(name)) })}
	}
	for _, line := range commands {
		measure(line, func(line string) { s.varve("%s", line) })
	}
	for _, path := range pages {
		measure(path, s.get)
	}
	for _, path := range topicPages {
		measure("/console/topics/orders"+path, s.get)
	}
}

func (s *survey) get(path string) {
	response, err := http.Get("http://" + s.Broker(1).HTTP + path)
	check(s.t, err)
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
		s.t.Errorf("GET %s: %s, %v", path, response.Status, err)
	}
}
