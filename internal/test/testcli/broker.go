package testcli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"varve/internal/config/configfile"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
)

// offPrefix begins the value of a setting that stands for testcluster.Disable.
const offPrefix = "off, because "

// Off returns the value that switches a default feature off.
func Off(reason string) string { return offPrefix + reason }

// WithSettings is testcluster.SetAll for values that may come from off.
func WithSettings(sets ...map[string]string) testcluster.ClusterOption {
	var options []testcluster.ClusterOption
	for _, settings := range sets {
		for name, value := range settings {
			if reason, isOff := strings.CutPrefix(value, offPrefix); isOff {
				options = append(options, testcluster.Disable(name, reason))
			} else {
				options = append(options, testcluster.Set(name, value))
			}
		}
	}
	return testcluster.Options(options...)
}

// AsProcesses has brokers run as subprocesses of the test binary.
func AsProcesses(t *testing.T) testcluster.ClusterOption {
	t.Helper()
	testenv.CI(t)
	self, err := os.Executable()
	Check(t, err)
	return testcluster.Processes(self, AsProgram+"=1")
}

// BuildCluster returns a cluster for RunBroker.
func BuildCluster(t *testing.T, options ...testcluster.ClusterOption) *testcluster.Cluster {
	t.Helper()
	how := inprocess.Run()
	if Environment(t).Get(AsProgram) != "" {
		how = AsProcesses(t)
	}
	return testcluster.New(t, how, testcluster.Stopped(), testcluster.Options(options...))
}

// RunBroker starts a broker, also again after a stop.
func RunBroker(t *testing.T, b *testcluster.Broker) *Program {
	t.Helper()
	p := &Program{Broker: b}
	p.logFrom = len(p.Said())
	b.Start(t)
	return p
}

// buildSingle returns a cluster of one broker, which has no bucket unless settings name one. It adds
// the rest of the broker's configuration to settings.
func buildSingle(t *testing.T, settings map[string]string) *testcluster.Cluster {
	t.Helper()
	c := BuildCluster(t, testcluster.DefaultIntervals(), testcluster.Set("varve.bucket.url", ""),
		WithSettings(settings))
	if settings != nil {
		all, err := configfile.SettingsInFile(c.ConfigFile(1))
		Check(t, err)
		maps.Copy(settings, all)
	}
	return c
}

// WriteBrokerConfig returns the configuration file of the broker of buildSingle.
func WriteBrokerConfig(t *testing.T, settings map[string]string) string {
	t.Helper()
	return buildSingle(t, settings).ConfigFile(1)
}

// StartBroker starts the broker of buildSingle.
func StartBroker(t *testing.T, settings map[string]string) (p *Program, addr, logDir string) {
	t.Helper()
	c := buildSingle(t, settings)
	p = RunBroker(t, c.Broker(1))
	return p, c.Address(1), c.LogDir(1)
}

// ConfigOf returns the configuration file of the broker for which StartBroker has returned logDir.
func ConfigOf(logDir string) string { return filepath.Join(filepath.Dir(logDir), "varve.properties") }

// StartConfigured starts the broker of a configuration file, and returns when it serves clients.
func StartConfigured(t *testing.T, config string) (p *Program, addr string) {
	t.Helper()
	p = StartProgram(t, "broker", "--config", config)
	p.Await(t, "ready kafka=")
	return p, p.Address("kafka")
}

// MetricOf returns the value of a broker's metric. name includes the labels, if there are any.
func MetricOf(p *Program, name string) (float64, error) {
	resp, err := http.Get("http://" + p.Address("http") + "/metrics")
	if err != nil {
		return 0, err
	}
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return 0, err
	}
	shown := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if shown == nil {
		return 0, fmt.Errorf("the broker has no metric %s", name)
	}
	return strconv.ParseFloat(string(shown[1]), 64)
}
