package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"text/template"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config"
	"varve/internal/table/iceberg"
	"varve/internal/test/testwait"
)

var tableRecords = flag.Int("table-records", 3_000_000, "records of the longest history in tables")

const (
	tablesMeasure = "tables"
	tablesHeading = "\n## Tables\n"
	tableTimeout  = 2 * time.Minute
	clientsScript = "testdata/clients/clients.sh"
)

// The figures of tables. The first three follow a format.
const (
	brokerSpeed, duckDBSpeed = ": MB per CPU-second of the broker", ": MB per CPU-second of DuckDB"
	speedPercent             = ": % of DuckDB's"
	visibleP99               = "acknowledgement to visible row, p99 s"
	hourPercent, tableMB     = "one hour of a year: % of the bytes read", "MB of that table"
	timeRatio, cpuRatio      = "ten times the history: times the time", "ten times the history: times the CPU"
	shortPeak, longPeak      = "peak memory MB, short history", "peak memory MB, ten times the history"
	idleP99, busyP99         = "produce p99 ms, no conversion", "produce p99 ms, during a conversion"
)

func tablesMeasures() []measure {
	return []measure{{name: tablesMeasure, systems: []string{"varve"},
		about: "Iceberg tables: converting history beside DuckDB, freshness, bytes read, and the delay for producers",
		operation: &operation{run: measureTables, shown: []string{
			"JSON" + brokerSpeed, "JSON" + duckDBSpeed, "JSON" + speedPercent,
			"Avro" + brokerSpeed, "Avro" + duckDBSpeed, "Avro" + speedPercent,
			visibleP99, hourPercent, tableMB,
			timeRatio, cpuRatio, shortPeak, longPeak,
			idleP99, busyP99}}}, latestMeasure()}
}

type tablesRun struct {
	run
	short, long, avro orderHistory
	namespace         string // empty: topics
}

func measureTables(o options, dir string, report func(figures)) (err error) {
	if *tableRecords < 100_000 {
		return errors.New("-table-records must be at least 100000")
	}
	if out, err := exec.Command(clientsScript, "install-tables").CombinedOutput(); err != nil {
		return fmt.Errorf("install DuckDB: %w: %s", err, out)
	}
	b, store, err := startVarveOnSlowStore(o.varve, dir, "varve.registry.listen="+loopback(0),
		"varve.console.local.enable=true") // opens the catalog, too
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	r := tablesRun{run: run{broker: b, dir: dir, length: o.length},
		short: orderHistory{topic: "short", format: "json", records: *tableRecords / 10},
		long:  orderHistory{topic: "long", format: "json", records: *tableRecords},
		avro:  orderHistory{topic: "avro", format: "avro", records: *tableRecords / 3}}
	if err := errors.Join(r.fill(&r.short), r.fill(&r.long), r.fill(&r.avro)); err != nil {
		return fmt.Errorf("produce the histories: %w", err)
	}
	store.slow.Store(true)
	steps := []func(figures) error{r.freshness, r.produceLatency, r.unlimit, r.speeds}
	for range o.pairs {
		f := figures{}
		for _, step := range steps {
			if err := step(f); err != nil {
				return err
			}
		}
		report(f)
		steps = steps[len(steps)-1:]
	}
	return nil
}

func (r *tablesRun) alter(request func(*kadm.Client) (kadm.AlterConfigsResponses, error)) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(r.addr))
	if err != nil {
		return err
	}
	defer admin.Close()
	responses, err := request(admin)
	for _, response := range responses {
		err = errors.Join(err, response.Err)
	}
	return err
}

func (r *tablesRun) setTopic(topic, name, value string) error {
	return r.alter(func(admin *kadm.Client) (kadm.AlterConfigsResponses, error) {
		return admin.AlterTopicConfigs(context.Background(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	})
}

func (r *tablesRun) unlimit(figures) error {
	return r.alter(func(admin *kadm.Client) (kadm.AlterConfigsResponses, error) {
		return admin.AlterBrokerConfigs(context.Background(),
			[]kadm.AlterConfig{{Name: "varve.table.rate.bytes", Value: text("100000000000")}})
	})
}

func (r *tablesRun) catalog() string {
	return "http://" + strings.TrimPrefix(r.http, "http://") + "/iceberg"
}

// total returns a total of the snapshot that the catalog serves.
func (r *tablesRun) total(topic, name string) (int, error) {
	body, err := bodyOf(http.Get(r.catalog() + "/v1/namespaces/" + cmp.Or(r.namespace, "topics") + "/tables/" + topic))
	if err != nil {
		return 0, err
	}
	var loaded struct{ Metadata iceberg.Metadata }
	if err := json.Unmarshal(body, &loaded); err != nil || loaded.Metadata.Current() == nil {
		return 0, err
	}
	s := loaded.Metadata.Current().Summary
	return int(map[string]int64{"records": s.Rows - s.PositionDeletes, "files-size": s.Bytes}[name]), nil
}

// enable turns a topic's table on, and waits until it has at least want rows.
func (r *tablesRun) enable(topic string, want int) error {
	if err := r.setTopic(topic, config.TableEnable, "true"); err != nil {
		return err
	}
	return testwait.Retry(tableTimeout, 200*time.Millisecond, func() error {
		rows, err := r.total(topic, "records")
		if err == nil && rows < want {
			err = fmt.Errorf("table %s has %d rows of %d", topic, rows, want)
		}
		return err
	})
}

func (r *tablesRun) disable(topic string) error {
	return r.setTopic(topic, config.TableEnable, "false")
}

// freshness writes to one partition, so that the table's number of rows tells which records it has.
func (r *tablesRun) freshness(f figures) error {
	const topic = "fresh"
	if err := errors.Join(createTopic(r.addr, topic, 1, nil), r.enable(topic, 0)); err != nil {
		return err
	}
	request := produceFrame(topic, 0, newBatch(1))
	var acknowledged []time.Time
	var delays latencies
	start := time.Now()
	for range time.Tick(100 * time.Millisecond) {
		if time.Since(start) < 6*r.length {
			if err := pipeline(r.addr, 1, 1, func(int) []byte { return request }, nil); err != nil {
				return err
			}
			acknowledged = append(acknowledged, time.Now())
		} else if len(delays) == len(acknowledged) {
			break
		}
		rows, err := r.total(topic, "records")
		if err != nil || rows > len(acknowledged) || time.Since(start) > 6*r.length+tableTimeout {
			return errors.Join(err, fmt.Errorf("the table has %d rows for %d records", rows, len(acknowledged)))
		}
		for len(delays) < rows {
			delays = append(delays, time.Since(acknowledged[len(delays)]))
		}
	}
	f[visibleP99] = delays.quantile(.99) / 1000
	return r.disable(topic)
}

func (r *tablesRun) produceLatency(f figures) error {
	const topic = "live"
	err := createTopic(r.addr, topic, tablePartitions, map[string]*string{"remote.storage.enable": text("false")})
	if err != nil {
		return err
	}
	produce := func(figure string) error {
		l, err := paced(alone(r.addr, tablePartitions), topic, 5e6, newBatch(10), r.length)
		f[figure] = l.quantile(.99)
		return err
	}
	if err := errors.Join(produce(idleP99), r.enable(r.long.topic, 0)); err != nil {
		return err
	}
	// The first rows may appear only near the end, so the broker's CPU tells that the conversion has begun.
	err = testwait.Retry(tableTimeout, 0, func() error {
		s := begin(r.pid)
		time.Sleep(500 * time.Millisecond)
		if wall, cpu := s.end(); cpu < wall/8 {
			return errors.New("the conversion has not begun")
		}
		return nil
	})
	if err := errors.Join(err, produce(busyP99)); err != nil {
		return err
	}
	rows, err := r.total(r.long.topic, "records")
	if rows == r.long.records { // the conversion did not last
		delete(f, busyP99)
	}
	return errors.Join(err, r.disable(r.long.topic), r.deleteTopic(topic))
}

func (r *tablesRun) speeds(f figures) error {
	var wall, cpu, peak [3]float64
	for i, h := range []*orderHistory{&r.short, &r.long, &r.avro} {
		if err := r.restart(); err != nil { // for an own peak of memory, and empty caches
			return err
		}
		s := begin(r.pid)
		err := r.enable(h.topic, h.records)
		if err != nil {
			return err
		}
		wall[i], cpu[i] = s.end()
		peak[i] = peakMB(r.pid)
		read, err := r.queryHour(h)
		bytes, sizeErr := r.total(h.topic, "files-size")
		if err := errors.Join(err, sizeErr, r.disable(h.topic)); err != nil {
			return err
		}
		if h == &r.long {
			f[hourPercent], f[tableMB] = 100*read/float64(bytes), float64(bytes)/1e6
		}
	}
	f[timeRatio], f[cpuRatio], f[shortPeak], f[longPeak] = wall[1]/wall[0], cpu[1]/cpu[0], peak[0], peak[1]
	return errors.Join(r.long.compare(f, "JSON", cpu[1]), r.avro.compare(f, "Avro", cpu[2]))
}

// queryHour has DuckDB fetch all columns of one hour through the catalog, and returns the bytes that it received.
func (r *tablesRun) queryHour(h *orderHistory) (bytes float64, err error) {
	from := tableYearStart.Add(tableYear / 3)
	out, _, err := duckDB(fmt.Sprintf(`LOAD iceberg; LOAD httpfs;
		ATTACH 'varve' AS varve (TYPE iceberg, ENDPOINT '%s', AUTHORIZATION_TYPE 'none');
		CALL enable_logging('HTTP', storage = 'memory');
		CREATE TABLE found AS FROM varve.topics.%s WHERE kafka_timestamp >= '%s' AND kafka_timestamp < '%s';
		SELECT 'result', (SELECT count(order_id) FROM found), sum(response.headers['Content-Length']::BIGINT)
		FROM duckdb_logs_parsed('HTTP') WHERE request.type = 'GET'`,
		r.catalog(), h.topic, from.Format(time.RFC3339), from.Add(time.Hour).Format(time.RFC3339)))
	if err != nil {
		return 0, err
	}
	// A table of bad rows, or a query that skips too much, would meet any aim.
	rows, want := 0, h.records/int(tableYear/time.Hour)
	_, result, _ := strings.Cut(out, "result,") // after a warning about logging
	if _, err := fmt.Sscanf(result, "%d,%f", &rows, &bytes); err != nil || rows < want || rows > want+1 {
		return 0, fmt.Errorf("an hour of %s has about %d orders, but DuckDB printed %q", h.topic, want, out)
	}
	return bytes, nil
}

// compare has DuckDB convert the values that took the broker brokerCPU seconds.
func (h *orderHistory) compare(f figures, name string, brokerCPU float64) error {
	const setup = "LOAD avro; SET threads = 1;"
	_, startCPU, startErr := duckDB(setup)
	_, cpu, err := duckDB(fmt.Sprintf(
		"%s COPY (FROM read_%s('%s')) TO '%[3]s.parquet' (COMPRESSION zstd, COMPRESSION_LEVEL 1)",
		setup, h.format, strings.ReplaceAll(h.file, "'", "''")))
	f[name+brokerSpeed], f[name+duckDBSpeed] = h.mb/brokerCPU, h.mb/(cpu-startCPU)
	f[name+speedPercent] = 100 * f[name+brokerSpeed] / f[name+duckDBSpeed]
	return errors.Join(startErr, err)
}

// duckDB returns the results of sql as CSV, and the seconds of CPU that the process took.
func duckDB(sql string) (string, float64, error) {
	cmd := exec.Command(clientsScript, "duckdb", "-csv", "-noheader", "-c",
		"SET autoinstall_known_extensions = false; "+sql)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", 0, fmt.Errorf("DuckDB: %w: %s", err, out)
	}
	return strings.TrimSpace(string(out)), (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

//go:embed tables.tmpl
var tablesText string

// renderTables returns what follows tablesHeading.
func (p *page) renderTables() (string, error) {
	var rows []string
	r := p.tables[0]
	for _, figure := range r.measure.operation.shown {
		rows = append(rows, fmt.Sprintf("| %s | %s |", figure, r.series("varve", figure)))
	}
	var b strings.Builder
	err := template.Must(template.New("").Parse(tablesText)).Execute(&b, map[string]any{"Run": p.facts, "Rows": rows,
		"Runs": len(r.bySystem["varve"]), "Records": *tableRecords, "Failures": failuresOf(p.tables)})
	return b.String(), err
}
