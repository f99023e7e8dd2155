package scenario

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// awaitVerdict repeats a command against the brokers until it has this exit code, and prints all patterns.
func (c *tieredCluster) awaitVerdict(line string, code int, patterns ...string) (out string) {
	c.t.Helper()
	eventually(c.t, func() (err error) {
		out, err = testcli.VarveSays(c.t, words(line, "--brokers", c.addr)...)
		for _, p := range patterns {
			if (err == nil) != (code == 0) || err != nil && cli.ExitCode(err) != code ||
				!regexp.MustCompile(p).MatchString(out) {
				return errors.Join(err, fmt.Errorf("%s: want exit code %d and %q in\n%s", line, code, p, out))
			}
		}
		return nil
	})
	return out
}

// awaitHTTP returns the page at a path of a broker's HTTP port, once it has this status and text.
func (c *tieredCluster) awaitHTTP(broker int, path string, status int, text string) (page string) {
	c.t.Helper()
	eventually(c.t, func() error {
		resp, err := http.Get("http://" + c.brokers[broker].Address("http") + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != status || !strings.Contains(string(body), text) {
			return fmt.Errorf("%s: want %d and %q, got %s\n%s", path, status, text, resp.Status, body)
		}
		page = string(body)
		return err
	})
	return page
}

// A user who sees no topic learns that a broker is missed. One who may not describe the cluster gets no verdict.
func TestHealthBehindACLs(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found=true").addBroker()
	c.createOn("secret", []int32{1, 2})
	c.awaitVerdict("cluster health", 0, "readable by 2 brokers", "SAFE-TO-STOP true")
	bundle := func(want string) {
		t.Helper()
		out, err := allOutput(t, words("debug bundle --brokers", c.addr, "-o", filepath.Join(t.TempDir(), "b.zip"))...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("%v, want %q in\n%s", err, want, out)
		}
	}
	bundle(" 0 missing")

	firstACL := words("security acl create --allow-principal ann --operation read --topic secret --brokers", c.addr)
	mustRefuse(t, `also removes all access to topic "secret"`, firstACL...)

	const deny = "security acl create --allow-loss --deny-principal ANONYMOUS --operation describe "
	c.awaitVerdict(deny+"--topic sec --resource-pattern-type prefixed", 0, "OK")
	c.awaitVerdict("cluster status", 0, "of 1 topic, on which this user lacks Describe")

	c.brokers[1].Stop(t)
	told, err := c.admin.BrokerMetadata(t.Context())
	check(t, err)
	out := c.awaitVerdict("cluster health", 1, "HEALTHY false", `BROKERS-DOWN \[2\]`, `UNDER-REPLICATED 1 \(1 in`,
		"SAFE-TO-STOP false") +
		c.awaitVerdict("cluster status", 1, "cluster "+told.Cluster, `(?m)^2 .* stopped`) +
		c.awaitVerdict("cluster status --json", 1, `"underReplicated": 1`, `"version": "`)
	if strings.Contains(out, "secret") {
		t.Errorf("a hidden topic is named:\n%s", out)
	}

	bundle("lacks Describe on some topic names")
	bundle(" 1 missing")
	into := startTiered(t)
	c.createOn("flights", []int32{1})
	into.says("migrate from-kafka --dry-run --from "+c.addr, "ACLs may hide topics")

	c.awaitVerdict(deny+"--cluster", 0, "OK")
	c.awaitVerdict("cluster health", 2, "HEALTHY unknown", "UNDER-REPLICATED unknown", "SAFE-TO-STOP false",
		"BUCKET unknown: this user lacks Describe on the cluster")
}

func TestNotSafeToStopWithoutPostgres(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, cut := range map[string]testcluster.Cut{"refused": testcluster.Refused, "hanging": testcluster.Silent} {
		t.Run(name, func(t *testing.T) {
			if cut == testcluster.Silent {
				testenv.CI(t)
			}
			t.Parallel()
			c := newTiered(t, testpg.URL(t))
			link, proxied := testcli.ProxiedDatabase(t, c.url)
			c.addBroker("varve.metadata.url=" + proxied)
			c.awaitHTTP(0, "/syncz", http.StatusOK, "ok")

			link.Cut(cut)
			c.awaitVerdict("cluster health", 1, "POSTGRES failing", "REPLICAS unknown", "SAFE-TO-STOP false")
			c.awaitHTTP(0, "/syncz", http.StatusServiceUnavailable, "leaders cannot move")
			c.awaitHTTP(0, "/readyz", http.StatusOK, "ok")

			link.Heal()
			c.awaitVerdict("cluster health -e --interval 10ms", 0, "SAFE-TO-STOP true")
			c.awaitHTTP(0, "/syncz", http.StatusOK, "ok")
		})
	}
}

// A failing bucket shows everywhere, but holds up neither probes nor a rolling restart.
func TestHealthWithAFailingBucket(t *testing.T) {
	t.Parallel()
	c := newTiered(t, testpg.URL(t), fastBackups, "varve.console.local.enable=true")
	mount := filepath.Join(t.TempDir(), "mount")
	pointAt := func(target string) {
		check(t, errors.Join(os.Symlink(target, mount+".new"), os.Rename(mount+".new", mount)))
	}
	pointAt(c.bucket)
	c.addBroker("varve.bucket.url=file://" + mount)
	c.create("segment.ms=1")
	c.awaitVerdict("cluster health", 0, "BUCKET ok", "UPLOADS ok", "BACKUP ok: the last backup is less than a minute")

	pointAt(writeText(t, "file", ""))
	for _, age := range []time.Duration{time.Minute, 0} { // the second record seals the segment of the first
		c.write(c.client, &kgo.Record{Timestamp: time.Now().Add(-age)})
	}
	c.awaitVerdict("cluster health", 1, "HEALTHY false", "BUCKET failing", "UPLOADS failing.* in [1-3] segment",
		"BACKUP warning")
	c.awaitVerdict("cluster status", 1, "bucket failing", "not healthy")
	c.awaitVerdict("cluster health -e", 0, "SAFE-TO-STOP true")
	c.says("cluster status", "bucket +unknown")
	for path, text := range map[string]string{"/livez": "ok", "/readyz": "ok", "/syncz": "ok",
		"/console/": "needs attention", "/console/cluster": `href="/console/brokers/1"`,
		"/console/topics/flights/why": "cannot use the bucket"} {
		c.awaitHTTP(0, path, http.StatusOK, text)
	}

	pointAt(c.bucket)
	c.awaitVerdict("cluster health", 0, "HEALTHY true")
}
