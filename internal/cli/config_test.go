package cli_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"varve/internal/broker"
	configcmd "varve/internal/cli/config"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/test/testcli"
)

// TestConfigPrint: each setting is there with its value and where it was written, and no secret is.
func TestConfigPrint(t *testing.T) {
	t.Parallel()
	setenv(t, "VARVE_NUM_PARTITIONS", "7")
	setenv(t, "VARVE_METADATA_PASSWORD_FILE", "/run/password")
	properties := writeText(t, "a.properties", "# a comment \\\nnode.id=3\nlog.dirs=/a,\\\nnum.partitions,/b\n"+
		"num.partitions=2\nfetch.max.bytes=57671680\nvarve.metadata.url=postgres://u@db/secret\n"+
		"listener.name.INSIDE.ssl.client.auth=none\n")
	yaml := writeText(t, "a.yaml", "# a comment\nnode.id: 3\nlog.dirs: [/a,\n  num.partitions, /b]\n"+
		"num.partitions: 2\nfetch.max.bytes: 57671680\nVarve.Metadata.URL: postgres://u@db/secret\n"+
		"listener.name.INSIDE.ssl.client.auth: none\n")
	for _, path := range []string{properties, yaml} {
		said, err := runVarve(t, "config", "print", "--config", path, "--format", "json")
		var shown []configcmd.ShownSetting
		if err != nil || json.Unmarshal([]byte(said), &shown) != nil {
			t.Fatalf("%v\n%s", err, said)
		}
		found := map[string]string{}
		for _, s := range shown {
			found[s.Name] = s.Value + " " + strings.TrimPrefix(s.Source, path)
		}
		for name, want := range map[string]string{"node.id": "3 :2", "log.dirs": "/a,num.partitions,/b :3",
			"num.partitions": "7 VARVE_NUM_PARTITIONS", "varve.metadata.url": "[hidden] :7",
			"varve.metadata.password.file":         "/run/password VARVE_METADATA_PASSWORD_FILE",
			"listener.name.inside.ssl.client.auth": "none :8"} {
			if found[name] != want {
				t.Errorf("%s: %s is %q, want %q", path, name, found[name], want)
			}
		}
		if len(found) != 6 || strings.Contains(said, "secret") {
			t.Errorf("%s", said)
		}
	}

	said, err := runVarve(t, "config", "print", "--config", yaml, "--all")
	if err != nil || strings.Count(said, "\n") <= len(config.BrokerDefs()) || !strings.Contains(said, " default\n") {
		t.Errorf("%v\n%s", err, said)
	}
}

// kafkaSettings is what a server.properties of Kafka 4 says, apart from comments.
const kafkaSettings = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/data/kafka
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
`

// TestConfigCheckOfKafka: whoever comes from Kafka learns of each line what to do about it.
func TestConfigCheckOfKafka(t *testing.T) {
	t.Parallel()
	path := writeText(t, "server.properties", kafkaSettings)
	said, notes, err := testcli.RunWithStderr(t, "config", "check", path, "--format", "json")
	var mistakes []broker.SettingMistake
	if err == nil || json.Unmarshal([]byte(said), &mistakes) != nil || len(mistakes) != 2 ||
		strings.Count(notes, " has no effect: ") != 12 {
		t.Fatalf("%v\n%s%s", err, said, notes)
	}
	for _, m := range mistakes[:1] {
		if !strings.Contains(m.Mistake, "leave it out") || !strings.HasPrefix(m.Source, path+":") {
			t.Errorf("%+v", m)
		}
	}
	if last := mistakes[1]; last.Setting != "varve.metadata.url" || last.Source != "" {
		t.Errorf("%+v", last)
	}
}

// TestConfigCheckFindsAll: what a broker refuses at its start is found without a connection, and
// nothing is said twice.
func TestConfigCheckFindsAll(t *testing.T) {
	t.Parallel()
	path := writeText(t, "varve.yaml", `node.id: 70000000000
log.dirs: /data
listeners: INSIDE://:9092,WEB://127.0.0.1:9093,OPEN://0.0.0.0:9094,TOLD://127.0.0.1:9095
advertised.listeners: OPEN://kafka:9094
listener.security.protocol.map: INSIDE:SASL_SSL,WEB:SSL,OPEN:PLAINTEXT,TOLD:SASL_PLAINTEXT
inter.broker.listener.name: TOLD
listener.name.inside.sasl.enabled.mechanisms: OAUTHBEARER
varve.metadata.url: postgres://u:p@hunter2@db/varve
varve.bucket.url: ftp://logs
varve.audit.topic: no topic
num.partitons: 3
`)
	said, err := runVarve(t, "config", "check", path)
	if err == nil || strings.Contains(said, "hunter2") {
		t.Errorf("%v\n%s", err, said)
	}
	wanted := []string{"write num.partitions", "70000000000", "INSIDE: it speaks TLS", "WEB: it speaks TLS",
		"and OAUTHBEARER needs it", "everybody who reaches 0.0.0.0:9094", "log in to each other on listener TOLD",
		"varve.metadata.url: this is not a URL", "no driver for ftp", `varve.audit.topic "no topic"`}
	for _, want := range wanted {
		if strings.Count(said, want) != 1 {
			t.Errorf("%q is not there once", want)
		}
	}
	if strings.Count(said, "\n") != len(wanted)+1 {
		t.Errorf("%s", said)
	}

	said, err = runVarve(t, "config", "check", "../../deploy/varve.yaml")
	if err != nil || said != "no mistakes found\n" {
		t.Errorf("%v\n%s", err, said)
	}
}

// TestConfigDiff: only what has another effect is a difference.
func TestConfigDiff(t *testing.T) {
	t.Parallel()
	a := writeText(t, "a.yaml", "node.id: 1\nlog.retention.hours: 1\nnum.partitions: 1\n"+
		"varve.metadata.url: postgres://one\nlistener.name.inside.ssl.client.auth: none\n")
	b := writeText(t, "b.properties", "node.id=2\nlog.retention.ms=3600000\nvarve.metadata.url=postgres://two\n"+
		"listener.name.INSIDE.ssl.client.auth=required\n")
	said, err := runVarve(t, "config", "diff", a, b, "--format", "json")
	var differences []configcmd.SettingDifference
	if err != nil || json.Unmarshal([]byte(said), &differences) != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	want := []configcmd.SettingDifference{
		{Name: "listener.name.inside.ssl.client.auth", First: "none", Second: "required"},
		{Name: "node.id", First: "1", Second: "2"},
		{Name: "varve.metadata.url", First: configfile.HiddenValue, Second: configfile.HiddenValue}}
	if !slices.Equal(differences, want) {
		t.Errorf("%s", said)
	}
}
