package dev

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/config"
	"varve/internal/config/configfile"
)

// TestBadFlagsAreRefusedBeforeAnythingIsWritten opens no port: its context has ended.
func TestBadFlagsAreRefusedBeforeAnythingIsWritten(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--listen 0.0.0.0:9092":                     "add --expose",
		"--http :9644":                              "add --expose",
		"--registry 0.0.0.0:8081":                   "add --expose",
		"--advertise varve":                         "add --expose",
		"--internal-listen 127.0.0.1:19092":         "add --expose",
		"--expose --listen 9092":                    "--listen 9092",
		"--expose --internal-advertise varve":       "add --internal-listen",
		"--expose --advertise 0.0.0.0":              "cannot connect",
		"--expose --advertise PLAINTEXT://varve":    "want HOST or HOST:PORT",
		"--expose --advertise varve:0":              "want a port",
		"--expose --brokers 3 --advertise a:1,b:2":  "one for each broker",
		"--set hunter2":                             "--set number 1 is not name=value",
		"--set num.partition=3":                     "unknown settings: num.partition; write num.partitions",
		"--set num.partitions=many":                 "num.partitions",
		"--set listeners=PLAINTEXT://0.0.0.0:9092":  "use --listen",
		"--set advertised.listeners=A://a:1":        "--advertise",
		"--set varve.http.listen=0.0.0.0:9644":      "use --http",
		"--set varve.metadata.url=postgres://other": "use --data",
		"--secure --set super.users=User:me":        "--secure sets this itself",
		"--set default.replication.factor=3":        "add --brokers 3",
	} {
		data := filepath.Join(t.TempDir(), "data")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		cmd := Command()
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		cmd.SetArgs(append(strings.Fields(flags), "--data", data))
		err := cmd.ExecuteContext(ctx)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", flags, err, want)
		}
		if _, err := os.Stat(data); err == nil {
			t.Errorf("%s has made the directory", flags)
		}
	}
}

func TestManagedSettingsExist(t *testing.T) {
	t.Parallel()
	if unknown := config.UnknownNames(managed); len(unknown) > 0 {
		t.Error(unknown)
	}
}

func TestAdvertisedAddresses(t *testing.T) {
	t.Parallel()
	listen := []string{"0.0.0.0:9092", "0.0.0.0:9093"}
	name, _ := os.Hostname()
	for text, want := range map[string]string{
		"":                name + ":9092 " + name + ":9093",
		"my_varve":        "my_varve:9092 my_varve:9093",
		"localhost:29092": "localhost:29092 localhost:29093",
		"a:55001, b":      "a:55001 b:9093",
		"::1":             "[::1]:9092 [::1]:9093",
		"[::1]:1":         "[::1]:1 [::1]:2",
		"a:65535":         "",
		"a:":              "",
		"a,":              "",
	} {
		got, err := parseAdvertised(text, listen)
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

// FuzzAdvertised: whatever passes is one address for each broker, which adds no listener to a setting.
func FuzzAdvertised(f *testing.F) {
	for _, seed := range []string{"a", "a:1,b:2", "[::1]:9", "A://b:1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := parseAdvertised(text, []string{"0.0.0.0:1", "0.0.0.0:2"})
		for _, addr := range all {
			if _, _, err := net.SplitHostPort(addr); err != nil || len(all) != 2 || strings.ContainsAny(addr, ",/ \n") {
				t.Errorf("%q gives %q", text, all)
			}
		}
	})
}

// given returns the options of a run with these values of --set.
func given(t *testing.T, data string, brokers int, set ...string) devOptions {
	t.Helper()
	o := devOptions{data: data, brokers: brokers, listen: "127.0.0.1:0", http: "127.0.0.1:0", set: set}
	if err := o.parseGiven(slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if err := o.loadRetention(); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestGivenSettingsReachEveryBroker(t *testing.T) {
	t.Parallel()
	const rules = "RULE:^CN=(\\w+)\\\\u0041$/$1/,\nDEFAULT"
	o := given(t, t.TempDir(), 3, "auto.create.topics.enable=false", "default.replication.factor=1",
		"log.segment.bytes=16MiB", "ssl.principal.mapping.rules="+rules, "varve.console.hosts=alias")
	a := addresses{kafka: "0.0.0.0:1", advertised: "varve:1", own: "0.0.0.0:2", http: "0.0.0.0:3"}
	o.addresses = []addresses{a}

	b := &child{id: 3, dir: o.brokerDir(3), addresses: a}
	written := o.clusterSettings(b, "postgres://")
	if err := b.configure(written); err != nil {
		t.Fatal(err)
	}
	read, err := configfile.SettingsInFile(b.configFile())
	if err != nil || !maps.Equal(read, written) {
		t.Errorf("the broker reads %q, %v; want %q", read, err, written)
	}
	for name, want := range map[string]string{"auto.create.topics.enable": "false", "default.replication.factor": "1",
		"min.insync.replicas": "1", "log.segment.bytes": "16777216", consoleHosts: "127.0.0.1,varve,alias"} {
		if read[name] != want {
			t.Errorf("%s=%s, want %s", name, read[name], want)
		}
	}
}

// TestGivenRetentionLastsOneRun: it wins in any unit, and deletes nothing in later runs.
func TestGivenRetentionLastsOneRun(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	for i, run := range []struct {
		set  []string
		want string
	}{{[]string{"log.retention.hours=1"}, "3600000"}, {[]string{"log.retention.ms=1s"}, "1000"}, {nil, "-1"},
		{nil, "-1"}} {
		o := given(t, data, 1, run.set...)
		set := o.loneSettings("postgres://", slog.New(slog.DiscardHandler))
		cfg, _ := config.Examine(set)
		if got := cfg.Effective(retentionSetting); got != run.want {
			t.Errorf("run %d keeps records for %s ms, want %s", i, got, run.want)
		}
		if err := o.writeConfig(set); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(filepath.Join(data, savedRetentionName)); err == nil {
		t.Errorf("%s would win over an edit of %s", savedRetentionName, devConfigName)
	}
}
