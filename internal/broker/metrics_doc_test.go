package broker

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/broker/preflight"
	"varve/internal/config"
	"varve/internal/httpapi"
	"varve/internal/test/testpg"
)

var update = flag.Bool("update", false, "write generated files anew")

const (
	metricsDoc    = "../../docs/metrics.md"
	metricsHeader = "| Name | Type | Labels | Meaning |\n|---|---|---|---|\n"
)

// A recorder is a registry that notes what is registered with it.
type recorder struct {
	*prometheus.Registry

	mu   sync.Mutex
	rows []string
}

// descFields takes name, help, constant labels and variable labels out of what a prometheus.Desc
// says of itself: it has no methods for them.
var descFields = regexp.MustCompile(`^Desc\{fqName: "(.*)", help: "(.*)", unit: "", ` +
	`constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}$`)

func (r *recorder) Register(c prometheus.Collector) error {
	descs := make(chan *prometheus.Desc)
	go func() { defer close(descs); c.Describe(descs) }()
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range descs {
		m := descFields.FindStringSubmatch(d.String())
		if m == nil {
			return fmt.Errorf("cannot read %s", d)
		}
		constant, _, _ := strings.Cut(m[3], "=") // there is one at most: the log directory
		labels := strings.FieldsFunc(constant+","+m[4], func(r rune) bool { return r == ',' })
		r.rows = append(r.rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], kind(c, m[1]),
			strings.Join(labels, ", "), strings.ReplaceAll(m[2], `\"`, `"`)))
	}
	return r.Registry.Register(c)
}

func (r *recorder) MustRegister(cs ...prometheus.Collector) {
	for _, c := range cs {
		if err := r.Register(c); err != nil {
			panic(err)
		}
	}
}

// kind tells a metric's type from its collector's, or from its name when a collector of ours has
// several.
func kind(c prometheus.Collector, name string) string {
	switch c.(type) {
	case prometheus.Histogram, *prometheus.HistogramVec:
		return "histogram"
	}
	if strings.HasSuffix(name, "_total") {
		return "counter"
	}
	return "gauge"
}

// TestMetricsDoc starts a broker with a tier and keeps docs/metrics.md equal to what it registers.
func TestMetricsDoc(t *testing.T) {
	t.Parallel()
	cfg, err := config.NewBroker(map[string]string{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0",
		"log.dirs": t.TempDir(), "varve.audit.log": "stderr", "varve.registry.listen": "127.0.0.1:0",
		"varve.metadata.url": testpg.URL(t), "varve.bucket.url": "file://" + t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}

	r := &recorder{Registry: prometheus.NewRegistry()}
	preflight.NewWaitingGauge(r)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err = RunBroker(ctx, cfg, slog.New(slog.DiscardHandler), r, nil, &httpapi.Guard{}, nil, func(net.Addr) { stop() })
	if err != nil {
		t.Fatal(err)
	}

	slices.Sort(r.rows)
	r.rows = slices.Compact(r.rows) // job runners share their metrics
	have, err := os.ReadFile(metricsDoc)
	if err != nil {
		t.Fatal(err)
	}

	// The text above the table is not generated.
	text, _, _ := strings.Cut(string(have), metricsHeader)
	want := text + metricsHeader + strings.Join(r.rows, "")
	if *update {
		if err := os.WriteFile(metricsDoc, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(have) != want {
		t.Errorf("%s does not show what is registered: run go test ./internal/broker -run TestMetricsDoc -update",
			metricsDoc)
	}
}
