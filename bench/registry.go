package main

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"text/template"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/buckets"
	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog"
	"varve/internal/registry/schema"
	"varve/internal/store/postgres"
	"varve/tiering"
	_ "varve/tiering/minio" // the driver of the slow store
)

var registryVersions = flag.Int("registry-versions", 100_000, "schema versions in registry")

const (
	registryMeasure    = "registry"
	registryHeading    = "\n## Schema registry\n"
	versionsPerSubject = 10
	lookupConnections  = 16
	cpuSuffix          = ": CPU µs each" // after the name of the figure that it belongs to
)

func registryMeasures() []measure {
	shown := []string{"look-ups by id a second",
		"registration ms", "one PUT ms", "registration beyond one PUT, ms",
		"start ms", "start ms, empty registry", "start beyond an empty one, ms"}
	return []measure{{name: registryMeasure, systems: []string{"varve"},
		about:     "the schema registry's look-ups, registrations and start, and the produce rate with validation",
		operation: &operation{run: measureRegistry, shown: append(shown, validationFigures()...)}}}
}

// A registryRun has a broker with a full registry, and one with an empty one.
type registryRun struct {
	options
	dir         string
	full, empty *broker
	bucket      tiering.Bucket // of full
	client      *http.Client
	serial      int // makes names unique
}

func measureRegistry(o options, dir string, report func(figures)) (err error) {
	if *registryVersions < 1 {
		return errors.New("-registry-versions must be at least 1")
	}
	var brokers [2]*broker
	var stores [2]*slowStore
	for i := range brokers {
		own := fmt.Sprint(dir, "/", i)
		brokers[i], stores[i], err = startVarveOnSlowStore(o.varve, own, "varve.registry.listen="+loopback(0))
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, brokers[i].stop()) }()
	}
	r := registryRun{options: o, dir: dir, full: brokers[0], empty: brokers[1],
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: lookupConnections}}}
	if err := r.seed(stores[0]); err != nil {
		return fmt.Errorf("seed the registry: %w", err)
	}
	for _, store := range stores {
		store.slow.Store(true)
	}
	for range o.pairs {
		f := figures{}
		for _, step := range []func(figures) error{r.starts, r.lookups, r.registrations, r.validation} {
			if err := step(f); err != nil {
				return err
			}
		}
		report(f)
	}
	return nil
}

// orderSchema returns one of many schemas that are compatible with each other.
func orderSchema(n int) string {
	return fmt.Sprintf(`{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},`+
		`{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"customer","type":"string"},`+
		`{"name":"total","type":"double"},{"name":"paid","type":"boolean"},`+
		`{"name":"items","type":{"type":"array","items":"string"}},{"name":"note","type":["null","string"]},`+
		`{"name":"extra%d","type":"int","default":0}]}`, n)
}

func seededSubject(i int) string { return fmt.Sprintf("orders-%d-value", i/versionsPerSubject) }

// seed writes to the change log directly: registering each version would take an hour.
func (r *registryRun) seed(store *slowStore) (err error) {
	for _, variable := range store.env() {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // the name is valid
	}
	ctx := context.Background()
	if r.bucket, err = buckets.Open(ctx, store.bucketURL()); err != nil {
		return err
	}
	db, err := postgres.Open(ctx, postgres.Config{URL: r.full.postgres})
	if err != nil {
		return err
	}
	defer db.Close()
	var changes []catalog.Change
	for i := range *registryVersions {
		id, guid := int32(i+1), uuid.NewString()
		changes = append(changes,
			catalog.Change{Schema: &catalog.Schema{Context: catalog.DefaultContext, ID: id, GUID: guid,
				Normalized: guid[:24], Content: catalog.Content{Type: schema.Avro, Text: orderSchema(i)}}},
			catalog.Change{Version: &catalog.Version{Subject: seededSubject(i), ID: id,
				Version: int32(i%versionsPerSubject + 1)}})
	}
	return changelog.Seed(ctx, db.Registry(), r.bucket, changes)
}

// bodyOf returns the body of a response with status 200.
func bodyOf(resp *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, err
}

func (r *registryRun) register(subject, text string) (id int32, err error) {
	request, _ := json.Marshal(catalog.Content{Text: text}) // cannot fail
	body, err := bodyOf(r.client.Post(r.full.registry+"/subjects/"+subject+"/versions", "application/json",
		bytes.NewReader(request)))
	var entry catalog.Entry
	if err == nil {
		err = json.Unmarshal(body, &entry)
	}
	return entry.ID, err
}

func (r *registryRun) starts(f figures) error {
	start := func(b *broker, path, figure string) error {
		r.client.CloseIdleConnections()
		if err := b.restart(); err != nil {
			return err
		}
		ready := time.Now()
		_, err := bodyOf(r.client.Get(b.registry + path))
		f[figure], f[figure+cpuSuffix] = 1000*(b.ready+time.Since(ready)).Seconds(), 1e6*cpuSeconds(b.pid)
		return err
	}
	err := errors.Join(start(r.empty, "/subjects", "start ms, empty registry"),
		start(r.full, fmt.Sprint("/schemas/ids/", *registryVersions), "start ms"))
	f["start beyond an empty one, ms"] = f["start ms"] - f["start ms, empty registry"]
	return err
}

func (r *registryRun) lookups(f figures) error {
	s := begin(r.full.pid)
	_, times, err := repeat(lookupConnections, min(r.length, 2*time.Second), func() error {
		_, err := bodyOf(r.client.Get(fmt.Sprint(r.full.registry, "/schemas/ids/", 1+rand.N(*registryVersions))))
		return err
	})
	rates := s.rates(len(times))
	f["look-ups by id a second"], f["look-ups by id a second"+cpuSuffix] = rates[perSecond], rates[cpuEach]
	return err
}

func (r *registryRun) registrations(f figures) error {
	var registrations, puts latencies
	s := begin(r.full.pid)
	for range 21 {
		r.serial++
		text, began := orderSchema(*registryVersions+r.serial), time.Now()
		if _, err := r.register(seededSubject(rand.N(*registryVersions)), text); err != nil {
			return err
		}
		registered := time.Now()
		err := r.bucket.Put(context.Background(), fmt.Sprint("probe/", r.serial), strings.NewReader(text),
			tiering.PutOptions{Size: int64(len(text)), CRC32C: crc32.Checksum([]byte(text), castagnoli)})
		if err != nil {
			return err
		}
		registrations, puts = append(registrations, registered.Sub(began)), append(puts, time.Since(registered))
	}
	f["registration ms"+cpuSuffix] = s.rates(len(registrations))[cpuEach]
	f["registration ms"], f["one PUT ms"] = registrations.quantile(.5), puts.quantile(.5)
	f["registration beyond one PUT, ms"] = f["registration ms"] - f["one PUT ms"]
	return nil
}

//go:embed registry.tmpl
var registryText string

// renderRegistry returns what follows registryHeading.
func (p *page) renderRegistry() (string, error) {
	var rows []string
	for _, r := range p.registry {
		for _, figure := range r.measure.operation.shown {
			cpu := ""
			if s := r.series("varve", figure+cpuSuffix); len(s) > 0 {
				cpu = s.short()
			}
			rows = append(rows,
				fmt.Sprintf("| %s | %s | %s |", figure, r.series("varve", figure), cpu))
		}
	}
	var b strings.Builder
	err := template.Must(template.New("").Parse(registryText)).Execute(&b, map[string]any{
		"Run": p.facts, "Versions": *registryVersions, "Rows": rows, "Failures": failuresOf(p.registry)})
	return b.String(), err
}
