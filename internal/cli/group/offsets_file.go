package group

import (
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"varve/internal/base/textinput"
	"varve/internal/client/kafkaops"
)

// readOffsetsFiles reads the files of --to-file. They must not contradict each other.
func readOffsetsFiles(paths []string) (kafkaops.Offsets, error) {
	all := kafkaops.Offsets{}
	for _, path := range paths {
		offsets, err := readOffsetsFile(path)
		if err != nil {
			return nil, err
		}
		for name, offset := range offsets {
			if earlier, ok := all[name]; ok && earlier != offset {
				return nil, fmt.Errorf("%s: partition %d of %s has another offset in an earlier file: keep one",
					path, name.Partition, name.Topic)
			}
			all[name] = offset
		}
	}
	return all, nil
}

func readOffsetsFile(path string) (kafkaops.Offsets, error) {
	text, err := textinput.ReadFile(path)
	if err != nil {
		return nil, err
	}
	offsets, err := parseOffsets(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return offsets, nil
}

// parseOffsets reads rows of topic, partition and offset, as Kafka's tools, rpk and spreadsheets
// write them. Below a header row, the columns may have any order, and there may be others.
func parseOffsets(text string) (kafkaops.Offsets, error) {
	offsets := kafkaops.Offsets{}
	var header *offsetColumns
	for i, line := range strings.Split(text, "\n") {
		cells := splitRow(line)
		if all := strings.Join(cells, ""); all == "" || all == "sep=" || all[0] == '#' && headerOf(cells) == nil {
			continue
		}
		if next := headerOf(cells); next != nil {
			header = next
			continue
		}

		name, offset, err := header.parse(cells)
		if _, isNamed := offsets[name]; err == nil && isNamed {
			err = fmt.Errorf("partition %d of %s comes twice: keep one line", name.Partition, name.Topic)
		}
		if err != nil {
			return nil, &textinput.Error{Line: i + 1, Err: err}
		}
		offsets[name] = offset
	}
	return offsets, nil
}

// splitRow splits a line at the delimiter that comes first in it, or else at spaces.
func splitRow(line string) []string {
	cells := strings.Fields(line)
	if i := strings.IndexAny(strings.TrimSpace(line), ",;\t|"); i >= 0 {
		r := csv.NewReader(strings.NewReader(line))
		r.Comma, r.LazyQuotes = rune(strings.TrimSpace(line)[i]), true
		if row, err := r.Read(); err == nil {
			cells = row
		}
	}
	for i, cell := range cells {
		cells[i] = strings.Trim(strings.TrimSpace(cell), `"'`)
	}
	return cells
}

// offsetColumns has the indexes of the columns that a header row names, and how many it has.
type offsetColumns struct{ topic, partition, offset, count int }

var headerPunctuation = strings.NewReplacer("-", "", "_", "", " ", "", "#", "")

// headerOf returns nil unless cells name each of the three columns exactly once.
func headerOf(cells []string) *offsetColumns {
	index := func(names ...string) int {
		matches := func(cell string) bool {
			return slices.Contains(names, headerPunctuation.Replace(strings.ToLower(cell)))
		}
		if i := slices.IndexFunc(cells, matches); !slices.ContainsFunc(cells[i+1:], matches) {
			return i
		}
		return -1
	}
	c := &offsetColumns{index("topic", "topicname"), index("partition", "partitionid"),
		index("offset", "currentoffset", "newoffset", "committedoffset"), len(cells)}
	if min(c.topic, c.partition, c.offset) < 0 || cells[0] == "#" && len(cells) == 4 { // the latter is a comment
		return nil
	}
	return c
}

var errOffsetRow = errors.New("write TOPIC,PARTITION,OFFSET, as in orders,0,4711, with numbers in plain digits")

// parse reads a row. c is nil in a file without a header.
func (c *offsetColumns) parse(cells []string) (kafkaops.PartitionName, int64, error) {
	if c == nil {
		c = &offsetColumns{0, 1, 2, 3}
		cells = slices.DeleteFunc(cells, func(cell string) bool { return cell == "" })
	}

	// A cell too many or too few shifts the columns, as the comma in 4,711 does.
	if len(cells) < c.count || strings.Join(cells[c.count:], "") != "" {
		return kafkaops.PartitionName{}, 0, errOffsetRow
	}
	partition, partitionErr := strconv.ParseUint(cells[c.partition], 10, 31)
	offset, offsetErr := strconv.ParseUint(cells[c.offset], 10, 63)
	if partitionErr != nil || offsetErr != nil || cells[c.topic] == "" {
		return kafkaops.PartitionName{}, 0, errOffsetRow
	}
	return kafkaops.PartitionName{Topic: cells[c.topic], Partition: int32(partition)}, int64(offset), nil
}
