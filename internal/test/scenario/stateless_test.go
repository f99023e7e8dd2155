package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// stateless are the settings of cluster init --stateless that are no defaults.
var stateless = []string{"varve.default.replication.path=bucket", "varve.default.replication.fallback=none"}

func TestNewTopicsGetTheDefaultPath(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, append([]string{"varve.console.local.enable=true"}, stateless...)...)
	ask := func(line string) []string { return words(line, "--brokers", c.addr) }

	created, err := c.admin.CreateTopic(t.Context(), 1, 1, nil, "flights")
	check(t, err)
	if path := created.Configs["varve.replication.path"]; path.MaybeValue() != "bucket" {
		t.Errorf("the response has %+v", path)
	}
	c.write(c.newClient(kgo.AllowAutoTopicCreation()), &kgo.Record{Topic: "automatic"})
	apply := ask("apply -f " + testcli.WriteText(t, "cluster.yaml", "topics: [{name: applied}]"))
	mustSay(t, "1 created", apply...)
	mustSay(t, "nothing to change", apply...)
	for _, topic := range []string{"flights", "automatic", "applied"} {
		c.wantSettings(topic, "varve.replication.path=bucket", "varve.replication.fallback=none")
	}

	c.fill(third, 0, 1)
	eventuallySays(t, "[1 bucket]", ask("cluster partitions list flights")...)
	mustSay(t, "[1 bucket]", ask("topic describe flights")...)
	mustSay(t, `"bucket_in_sync": true`, ask("topic describe flights --format json")...)
	eventuallySays(t, "ok: 3 topics through the bucket, which is in sync for 3 of 3", ask("cluster status")...)
	if page := c.consolePage("topics/flights/partitions"); !strings.Contains(page, ">bucket<") {
		t.Errorf("the console does not show the bucket:\n%s", page)
	}

	mustSay(t, "", ask("topic create scratch -c remote.storage.enable=false")...)
	mustSay(t, `"bucket_in_sync": false`, ask("cluster partitions list scratch --format json")...)
	eventuallySays(t, "which new topics get: scratch", ask("cluster status")...)
}

func TestChangedTopicsKeepTheirPathOrGetTheDefault(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const path, fallback = "varve.replication.path", "varve.replication.fallback"
	c := startTiered(t, "varve.console.local.enable=true")
	says := func(want, line string) {
		t.Helper()
		mustSay(t, want, words(line, "--brokers", c.addr)...)
	}
	says("", "topic create older")
	says("", "cluster config set "+strings.Join(stateless, " "))
	says("", "topic create flights")
	says("", "topic create chosen -c "+path+"=direct")

	replaced, err := c.admin.AlterTopicConfigsState(t.Context(),
		[]kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "older", "flights", "chosen")
	check(t, err)
	for _, r := range replaced {
		check(t, r.Err)
	}
	c.wantSettings("flights", "retention.ms=-1", path+"=bucket", fallback+"=none")
	c.wantSettings("chosen", "retention.ms=-1", path+"=direct", fallback+"=direct")

	deleteBoth := " --delete " + path + " --delete " + fallback
	says("of topic flights, so that it is bucket", "topic alter-config flights --dry-run"+deleteBoth)
	says("of topic older, so that it is direct", "topic alter-config older --dry-run"+deleteBoth)
	says("", "topic alter-config older flights"+deleteBoth)
	c.wantSettings("flights", path+"=bucket", fallback+"=none")
	c.wantSettings("older", "retention.ms=-1", path+"=direct", fallback+"=direct")
	page := c.consolePage("topics/flights/setting?reset=1&name=" + path)
	if !strings.Contains(page, "so that it is bucket") || strings.Contains(page, ">direct<") {
		t.Errorf("the console does not show the default:\n%s", page)
	}

	switchPath := "topic alter-config older --set " + path + "=bucket"
	says("gets the cluster's default "+fallback+"=none", switchPath+" --dry-run")
	says("", switchPath)
	c.wantSettings("older", path+"=bucket", fallback+"=none")

	apply := "apply -f " + testcli.WriteText(t, "cluster.yaml",
		"topics: [{name: chosen, unset: ["+path+", "+fallback+"]}]")
	says(path+": direct -> bucket", apply)
	says("nothing to change", apply)
	c.wantSettings("chosen", path+"=bucket", fallback+"=none")

	says("", "topic alter-config flights --set "+path+"=direct")
	c.wantSettings("flights", path+"=direct")
}

func TestAnImpossibleDefaultPathKeepsABrokerFromStarting(t *testing.T) {
	t.Parallel()
	c := testcli.BuildCluster(t, testcluster.Settings(stateless...), testcluster.Set("varve.bucket.url", ""))
	wantError(t, c.Broker(1).TryStart(), "varve.default.replication.path: bucket needs tail objects")
}

func TestHealthWarnsOfAStoreThatCannotFence(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testcluster.New(t, inprocess.Run(), testcluster.MockBucket(buckettest.Kind{}.NewStore()),
		testcluster.Settings(stateless...))
	mustSay(t, "", words("topic create flights --brokers", c.Bootstrap())...)
	eventuallySays(t, "the store ignores if-none-match: flights", words("cluster status --brokers", c.Bootstrap())...)
}

func TestMirroredTopicsGetTheDefaultPath(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t, testcluster.Settings(stateless...))
	r.source.says("topic create prices -c varve.replication.path=direct", "")
	r.source.put("prices", "a=1")
	r.says("mirror create prod", "prices")
	r.has("prices", "0:a=1")
	r.awaitOutput("topic describe prices", `varve.replication.fallback none.*\nvarve.replication.path bucket`)
}

// The disk of the former broker keeps the key until it returns.
func TestAnErasureNamesTheDiskOfAReplacedBroker(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c, _ := startErasable(t, testcluster.Options(testcluster.AutoIDs(), testcluster.Settings(fastTails, fastRetention,
		fastBackups, "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200")), forgotten, "kept")
	former := c.Broker(1)
	former.Stop(t)
	c.Add(t)
	eventuallyCount := func(query string) {
		eventually(t, func() error {
			if testpg.Count(t, c.DatabaseURL(), query) != 1 {
				return errors.New("not one: " + query)
			}
			return nil
		})
	}
	eventuallyCount(`SELECT count(*) FROM broker`)
	eventuallyCount(`SELECT count(*) FROM partition WHERE leader = 1002 AND recovery = 0`)

	receipt := eraseReceipt(t, true, []string{"--config", c.ConfigFile(2)}, "--key", forgotten)
	properties, err := os.ReadFile(filepath.Join(c.LogDir(1), "meta.properties"))
	check(t, err)
	id := regexp.MustCompile(`directory.id=(\S+)`).FindSubmatch(properties)[1]
	want := fmt.Sprintf("broker 1001 (directory.id %s)", id)
	if !strings.Contains(fmt.Sprint(receipt.NotChecked), want) {
		t.Errorf("no %q in %v", want, receipt.NotChecked)
	}

	disk := &tieredCluster{t: t, bucket: c.BucketDir(), logDirs: []string{c.LogDir(1)}}
	if len(disk.holders()) == 0 {
		t.Fatal("the former disk lacks the key")
	}
	former.Start(t)
	if served := slices.DeleteFunc(disk.holders(), func(path string) bool {
		return strings.Contains(path, "-delete")
	}); len(served) > 0 {
		t.Errorf("the returned broker has the key in %q", served)
	}
}
