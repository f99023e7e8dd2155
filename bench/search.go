package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"
)

var searchMB = flag.Int("search-mb", 250, "MB of JSON in the topic of the measure search")

// The tasks of the measure search.
const printingValues, selecting, printingJSON = "values", "selection", "JSON output"

// searches say how each tool does a task, as the end of its command.
var searches = []struct{ task, varve, kcat string }{
	{printingValues, "-f text", `-f '%s\n'`},
	{selecting, "-f text --where 'status = shipped and total > 900'",
		`| jq -c 'select(.status == "shipped" and .total > 900)'`},
	{printingJSON, "-f json", "-J"},
}

// isSelected is the selection of searches.
func isSelected(o *tableOrder) bool { return o.Status == "shipped" && o.Total > 900 }

func searchFigure(task, figure string) string { return task + ", " + figure }

func searchMeasure() measure {
	op := operation{name: "search", about: fmt.Sprintf("%d MB of JSON", *searchMB), run: measureSearch,
		sides: []string{"varve", "kcat"}}
	for _, s := range searches {
		op.shown = append(op.shown, searchFigure(s.task, mbPerSecond), searchFigure(s.task, cpuPerGB))
	}
	return op.measure()
}

// searchRows describe searches on the page.
func searchRows() (rows []string) {
	for _, s := range searches {
		rows = append(rows, row(s.task, "`"+s.varve+"`", "`"+strings.ReplaceAll(s.kcat, "|", `\|`)+"`"))
	}
	return rows
}

func measureSearch(o options, dir string, report func(figures)) (err error) {
	for _, tool := range []string{"kcat", "jq"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%s is not in PATH: install the package of that name", tool)
		}
	}
	b, err := startDev(o.varve, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	topic, err := writeOrders(b.addr, *searchMB*1e6)
	if err != nil {
		return err
	}

	env := []string{"BINARY=" + o.varve, "ADDRESS=" + b.addr}
	for pair := range o.pairs {
		f := figures{}
		for _, s := range searches {
			want := topic.records
			if s.task == selecting {
				want = topic.selected
			}
			tools := [2]struct{ name, command string }{
				{"varve", `"$BINARY" topic consume orders --brokers "$ADDRESS" -o :end ` + s.varve},
				{"kcat", `kcat -b "$ADDRESS" -t orders -C -e -q -X fetch.wait.max.ms=10 ` + s.kcat},
			}
			for turn := range tools {
				tool, printed := tools[sideOf(2*pair+turn)], &wordCounter{word: []byte("order_id")}
				wall, cpu, err := timeCommand(tool.command, env, printed)
				if err != nil {
					return err
				}
				if printed.count != want {
					return fmt.Errorf("%s has printed %d records, not %d", tool.command, printed.count, want)
				}
				f[sideFigure(tool.name, searchFigure(s.task, mbPerSecond))] = float64(topic.bytes) / 1e6 / wall
				f[sideFigure(tool.name, searchFigure(s.task, cpuPerGB))] = cpu / float64(topic.bytes) * 1e9
			}
		}
		report(f)
	}
	return nil
}

// searchedOrders is what the topic of the measure search has.
type searchedOrders struct{ records, selected, bytes int }

// writeOrders makes the topic orders, with about size bytes of values.
func writeOrders(addr string, size int) (topic searchedOrders, err error) {
	const partitions, batchRecords = 4, 48 // about 16 KiB
	if err := createTopic(addr, "orders", partitions,
		map[string]*string{"remote.storage.enable": text("false")}); err != nil {
		return topic, err
	}

	random := rand.New(rand.NewPCG(1, 1))
	next := func() []byte {
		order := newTableOrder(random, tableYearStart.Add(time.Duration(topic.records)*time.Second))
		value, _ := json.Marshal(order) // cannot fail
		topic.records++
		topic.bytes += len(value)
		if isSelected(order) {
			topic.selected++
		}
		return value
	}
	err = pipeline(addr, 64, math.MaxInt32, func(i int) []byte {
		if topic.bytes >= size {
			return nil
		}
		return produceFrame("orders", int32(i%partitions), buildBatch(batchRecords, nil, next))
	}, nil)
	return topic, err
}

// timeCommand runs a command of the shell with more variables. It returns the seconds of wall time, and of the CPU of
// all its processes.
func timeCommand(command string, env []string, stdout io.Writer) (wall, cpu float64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), turnTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", command)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), stdout, &stderr
	cmd.WaitDelay = 10 * time.Second // the parts of a pipeline outlive a shell that is killed

	began := time.Now()
	if err := cmd.Run(); err != nil {
		return 0, 0, fmt.Errorf("%s: %w: %.500s", command, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return time.Since(began).Seconds(), (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

// A wordCounter counts how often a word is written to it. The word must not overlap with itself.
type wordCounter struct {
	word  []byte
	count int
	last  []byte // what was written last, one byte less than a word
}

func (w *wordCounter) Write(p []byte) (int, error) {
	overlap := len(w.word) - 1
	seam := append(w.last, p[:min(overlap, len(p))]...)
	w.count += bytes.Count(seam, w.word) + bytes.Count(p, w.word)

	end := p
	if len(p) < overlap {
		end = seam
	}
	w.last = append(seam[:0], end[max(0, len(end)-overlap):]...)
	return len(p), nil
}
