package cost

import "varve/internal/base/textfmt"

// DownloadedAccount returns the account whose ReadBytes are a topic's Replay.DownloadedBytes. It has no price: the
// topic's own account has these requests too.
func DownloadedAccount(topic string) string { return topic + "/downloaded" }

// ServedAccount returns the account whose ReadBytes are a topic's Replay.ServedBytes. It has no price.
func ServedAccount(topic string) string { return topic + "/served" }

// A Replay compares what brokers have downloaded for the readers of a topic with what they have served from it. Both
// are counted without the bucket's compression, which would hide that the same bytes are downloaded again.
type Replay struct {
	DownloadedBytes int64    `json:"downloaded_bytes"`
	ServedBytes     int64    `json:"served_bytes"`
	Ratio           *float64 `json:"downloaded_per_served"` // nil: nothing was served
}

// Replay returns that of the topic with an id, or nil if no broker has counted one. Those up to 0.5.0 count none.
func (c Counts) Replay(topic string) *Replay {
	r := &Replay{
		DownloadedBytes: c.ByAccount[DownloadedAccount(topic)].ReadBytes,
		ServedBytes:     c.ByAccount[ServedAccount(topic)].ReadBytes,
	}
	if r.DownloadedBytes == 0 && r.ServedBytes == 0 {
		return nil
	}
	if r.ServedBytes > 0 {
		r.Ratio = new(float64(r.DownloadedBytes) / float64(r.ServedBytes))
	}
	return r
}

// FormatRatio writes the ratio for people.
func (r *Replay) FormatRatio() string {
	if r.Ratio == nil {
		return "nothing served"
	}
	return FormatAmount(r.Ratio)
}

// replayNote explains the table of replayTable.
const replayNote = "A replay downloads about 1 byte for each byte served, both without the bucket's compression. " +
	"More means that bytes are downloaded again, or used only in part, as by searches."

// replayTable has the rows with a Replay.
func (r *Report) replayTable() textfmt.Table {
	table := textfmt.Table{Header: []string{"TOPIC", "DOWNLOADED", "SERVED", "FOR EACH BYTE SERVED"}}
	for _, row := range r.Rows {
		if replay := row.Replay; replay != nil {
			table.Add(row.Name(), textfmt.Bytes(replay.DownloadedBytes), textfmt.Bytes(replay.ServedBytes),
				replay.FormatRatio())
		}
	}
	return table
}
