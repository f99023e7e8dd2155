package console

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"varve/console/internal/filter"
)

const (
	// mostMerged is of how many partitions one page has records. Each costs a request.
	mostMerged = 200
	// tailTime is how long a live tail waits for records, and tailPause how often it looks.
	tailTime  = 10 * time.Second
	tailPause = 250 * time.Millisecond
)

type messagesPage struct {
	Messages       []*message
	Partitions     int
	Newest         bool     // the page begins with the newest record
	Notes          []string // what the page lacks, and why
	Records, Bytes int64    // that were looked at
	Skipped, Left  int64    // offsets that cannot match, and those for the next pages
	ByTime         bool     // records are filtered by their timestamps
	More           string   // address of the next page; empty: there is none
	Tail           string   // address of what comes after the newest record
	Since          string   // the time at which the page begins, if it was asked for by time
	SinceMillis    int64
	Export, Replay string // addresses of the pages that take all records of the view
}

// messages shows the records of a topic: backward from the newest, or forward from the field from.
func (v *visit) messages() error {
	all, err := v.topic()
	if err != nil {
		return err
	}

	// A person who may only describe or write a topic also comes here from the list of topics.
	if !v.may(toRead, onTopic(all[0].Topic)) && len(v.r.Form) == 0 {
		return v.redirect(link("topics/" + all[0].Topic + "/partitions"))
	}

	page := messagesPage{Partitions: len(all), Newest: v.text("from") == ""}
	r, err := v.newReading(all, &page)
	if err != nil {
		return err
	}
	if err := v.position(r, &page); err != nil {
		return err
	}

	page.read(r)
	if slices.ContainsFunc(r.cursors, r.hasMore) {
		next := r.withTimes(maps.Clone(v.r.Form))
		next.Set("at", positions(r.cursors, func(c *cursor) int64 { return c.at }))
		page.More = "?" + next.Encode()
	}
	if page.Newest && v.text("at") == "" && v.text("until") == "" {
		page.Tail = v.tailAddress(r)
	}

	view := r.withTimes(v.view())
	page.Export = v.topicPage("export", view)
	page.Replay = v.topicPage("replay", view)
	return v.show("messages", "topics", all[0].Topic, page)
}

// newReading returns a reading of the chosen partitions that goes backward from their ends.
func (v *visit) newReading(all []partition, page *messagesPage) (*reading, error) {
	if err := v.require(toRead, onTopic(all[0].Topic)); err != nil {
		return nil, err
	}
	partitions, err := v.chosen(all)
	if err != nil {
		return nil, err
	}
	if len(partitions) > mostMerged {
		partitions = partitions[:mostMerged]
		page.Notes = append(page.Notes, fmt.Sprintf("These are the records of the first %d partitions. Choose a "+
			"partition to see another one.", mostMerged))
	}

	wanted, err := filter.New(filter.Query{Text: v.r.Form.Get("q"), In: v.text("in"), Key: v.r.Form.Get("key"),
		Where: v.text("where")})
	if err != nil {
		return nil, badInput("The filter cannot be read: %v.", err)
	}

	r := &reading{visit: v, backward: true, committed: v.text("uncommitted") == "", filter: wanted}
	logs := v.logRanges(partitions, r.committed)
	for _, p := range partitions {
		log := logs[p.PartitionName]
		r.cursors = append(r.cursors, &cursor{partition: p, LogRange: log, at: log.End,
			window: int64(1 + recordsPerPage/len(partitions))})
	}
	return r, nil
}

// read runs a reading, and enters what it has found.
func (page *messagesPage) read(r *reading) {
	page.Messages = r.run()
	page.Records = r.records.Load()
	page.Bytes = r.bytes.Load()
	page.Skipped, page.ByTime = r.skipped, !r.times.IsZero()
	if err := r.undecoded.Load(); err != nil {
		page.Notes = append(page.Notes, fmt.Sprintf("The filter saw only the bytes of some records: %v.", *err))
	}

	failed := map[string][]int32{}
	for _, c := range r.cursors {
		if span := r.unread(c); r.hasMore(c) {
			page.Left += span.End - span.First
		}
		if c.Err != nil {
			why := problemOf(c.Err).text
			failed[why] = append(failed[why], c.Partition)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(failed)) {
		page.Notes = append(page.Notes, fmt.Sprintf("The records of partition %s are missing. %s",
			list(failed[why]), why))
	}
}

// positions writes an offset of each cursor, as in 0.120_1.98. It leaves out unknown ones.
func positions(cursors []*cursor, offsetOf func(*cursor) int64) string {
	var parts []string
	for _, c := range cursors {
		if offsetOf(c) != unknown {
			parts = append(parts, fmt.Sprintf("%d.%d", c.Partition, offsetOf(c)))
		}
	}
	return strings.Join(parts, "_")
}

// parsePositions reads what positions has written, by partition.
func parsePositions(text string) (map[int32]int64, error) {
	all := map[int32]int64{}
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '_' }) {
		var number int32
		var offset int64
		if _, err := fmt.Sscanf(part, "%d.%d", &number, &offset); err != nil {
			return nil, badInput("The address is damaged: its field at cannot be read. Open the topic again.")
		}
		all[number] = offset
	}
	return all, nil
}

// tailAddress returns the address of the records that come after those of a reading.
func (v *visit) tailAddress(r *reading) string {
	ends := positions(r.cursors, func(c *cursor) int64 { return c.End })
	return link("topics/"+v.r.PathValue("topic")+"/tail") + v.sameWith("at", ends)
}

// tail waits for records behind the field at, and answers with a page of the newest of them. So it
// keeps up with any topic.
func (v *visit) tail() error {
	seen, err := parsePositions(v.text("at"))
	if err != nil {
		return err
	}

	for deadline := time.Now().Add(tailTime); ; {
		all, err := v.topic()
		if err != nil {
			return err
		}
		var page messagesPage
		r, err := v.newReading(all, &page)
		if err != nil {
			return err
		}
		r.leaveOut(seen)

		if slices.ContainsFunc(r.cursors, r.hasMore) || time.Now().After(deadline) {
			page.read(r)
			if slices.ContainsFunc(r.cursors, r.hasMore) {
				page.Notes = append(page.Notes, "Records come faster than the tail shows them: it has skipped some.")
			}
			page.Tail = v.tailAddress(r)
			return v.show("tail", "", "", page)
		}

		select {
		case <-time.After(tailPause):
		case <-v.ctx.Done():
			return v.ctx.Err()
		}
	}
}

// leaveOut has a backward reading end at the offsets that a tail has seen. A partition whose leader
// does not answer keeps its offset for the next time.
func (r *reading) leaveOut(seen map[int32]int64) {
	for _, c := range r.cursors {
		offset, known := seen[c.Partition]
		switch {
		case known && c.Err != nil:
			c.End = offset
		case known:
			c.Start = max(c.Start, offset)
		}
	}
}
