//go:build e2e

package mirror

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

func TestPromotion(t *testing.T) {
	testenv.CI(t)
	withEachSource(t, func(r *rig) {
		const promote = "mirror promote prod orders --quiet-for 0s"
		r.follow("")
		r.must(nil, r.source.produce("orders", 77, 0, "b"))
		producer := r.source.client(kgo.TransactionalID("till"))
		r.must(nil, producer.BeginTransaction())
		r.source.write(producer, "orders", "c")
		r.refuses(promote, "a transaction is open")
		r.must(nil, producer.EndTransaction(r.t.Context(), kgo.TryCommit))
		r.source.has("orders", "0:a 1:b 2:c")
		r.source.commit("billing", "orders", 2)

		for _, step := range []string{"stopping", "copying", "opening"} {
			cmd := r.command(promote + " --config " + r.ConfigFile(1))
			out, err := cmd.StdoutPipe()
			r.must(nil, errors.Join(err, cmd.Start()))
			lines := bufio.NewScanner(out)
			for lines.Scan() && !strings.Contains(lines.Text(), step) {
				r.t.Log(lines.Text())
			}
			_, _ = cmd.Process.Kill(), cmd.Wait()
		}
		r.says(promote, "")

		// Producers here have the ids of producers there, of which the log has a batch, or only a marker.
		id, _, err := producer.ProducerID(r.t.Context())
		r.must(nil, err)
		r.eventually(func() error { return r.produce("orders", 77, 0, "d") })
		r.must(nil, r.produce("orders", id, 0, "e"))
		r.has("orders", "2:c 4:d 5:e", kgo.ConsumerGroup("billing"))

		r.source.put("orders", "late")
		r.Broker(1).Kill(r.t) // a new controller looks at once
		r.Broker(1).Start(r.t)
		r.awaits(false, "mirror status", "at offsets 4 to 4 of partition 0")
		status, _ := r.command("mirror status").Output()
		advice := regexp.MustCompile(`varve (topic copy .*)`).FindSubmatch(status)
		r.says(string(advice[1]), "")
		r.says(string(advice[1]), "")
		r.put("orders", "last")
		r.has("orders", "0:a 1:b 2:c 4:d 5:e 6:late 7:last")
	})
}

func TestStreamsMovesFromKafka(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	r := newRig(t, testcluster.StartKafka(t, t.TempDir()))
	r.source.says("topic create words counts", "")
	r.says("mirror create prod", "")
	countUpTo := func(s side, n uint64) string {
		app := s.clientScript("streams", s.addr, t.TempDir())
		r.must(nil, app.Start())
		defer func() { _, _ = app.Process.Kill(), app.Wait() }()
		s.put("words", strings.Repeat("word ", 10))
		return s.read("counts", string(binary.BigEndian.AppendUint64(nil, n)), committed)
	}
	countUpTo(r.source, 10)
	r.source.put("words", strings.Repeat("word ", 5))
	r.awaits(true, "mirror status", "changelog.*repartition")
	r.awaits(true, "mirror promote prod --all --quiet-for 1s", "")
	counts := strings.Split(countUpTo(r.side, 25), " ")
	for i, count := range counts {
		if int(count[len(count)-1]) != i+1 || len(counts) != 25 {
			t.Fatalf("the counts are %q", counts)
		}
	}
}

// The source's user may only read. Its password changes, and shows nowhere.
func TestAPasswordIsRotated(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	dir := t.TempDir()
	r := newRig(t, testcluster.StartDev(t, dir, "--secure"))
	file := filepath.Join(dir, "data/secure/admin/client.properties")
	admin := " --command-config " + file
	options, err := connect.ClientOptions(file)
	text, readErr := os.ReadFile(file)
	r.must(nil, errors.Join(err, readErr))
	setPassword := func(password string) (publish func()) {
		cmd := r.source.command("security user create reader --password-file -" + admin)
		cmd.Stdin = strings.NewReader(password)
		r.must(cmd.Output())
		return func() {
			r.writeFile(fmt.Sprintf("%s\nsasl.jaas.config=x required username=\"reader\" password=%q;\n",
				text, password))
		}
	}
	const acl = " --allow-principal User:reader --operation "
	setPassword("hunter-one")()
	r.source.says("topic create orders"+admin, "")
	r.source.says("security acl create --cluster"+acl+"describe"+admin, "")
	r.source.says("security acl create --topic orders"+acl+"describe,describe_configs"+admin, "")
	r.refuses("mirror create prod --acls", "lacks the right Read")
	r.source.says("security acl create --topic orders"+acl+"read"+admin, "")
	r.says("mirror create prod --acls", "")
	producer := r.source.client(options...)
	r.source.write(producer, "orders", "a")
	r.has("orders", "0:a")

	publish := setPassword("hunter-two")
	r.Broker(1).Kill(t)
	r.Broker(1).Start(t)
	r.source.write(producer, "orders", "b")
	r.awaits(false, "mirror status", "wrong user name or password")
	status, _ := r.command("mirror status --format json").CombinedOutput()
	publish()
	r.has("orders", "0:a 1:b")
	sql := testpg.Connect(t, r.DatabaseURL())
	if n := testpg.Value[int](t, sql, `SELECT count(*) FROM acl WHERE principal = 'User:reader'`); n != 4 {
		t.Errorf("%d ACLs have come", n)
	}
	r.source.says("security acl delete --no-confirm --topic orders"+acl+"describe"+admin, "")
	r.eventually(func() error {
		if n := testpg.Value[int](t, sql, `SELECT count(*) FROM acl WHERE principal = 'User:reader'`); n != 3 {
			return fmt.Errorf("%d ACLs are left", n)
		}
		return nil
	})

	dump := testpg.Value[string](t, sql, `SELECT xmlagg(query_to_xml(format('SELECT t::text FROM %I AS t', tablename),
		true, false, ''))::text FROM pg_tables WHERE schemaname = current_schema`)
	if exec.Command("grep", "-rq", "hunter-", r.Broker(1).Dir, r.BucketDir()).Run() == nil ||
		strings.Contains(dump+string(status)+r.Broker(1).Metrics(t), "hunter-") {
		t.Error("a password has left its file")
	}
}
