package scenario

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// makeFlights makes the topic flights, with 30 records.
func (c *safeCluster) makeFlights(t *testing.T) *kadm.Client {
	t.Helper()
	client := c.Client(t, kgo.DefaultProduceTopic("flights"))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}
	for range 30 {
		client.Produce(t.Context(), kgo.StringRecord("a flight"), nil)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	return admin
}

// seek runs varve group seek, and returns what it prints.
func (c *safeCluster) seek(t *testing.T, group string, at time.Time, flags ...string) (string, error) {
	return runVarve(t, append([]string{"group", "seek", group, "--at-time-of", at.Format(time.RFC3339Nano), "--config",
		c.Config}, flags...)...)
}

// mustSeek runs varve group seek. What it prints has to match want, and the group has to be at an
// offset afterwards.
func (c *safeCluster) mustSeek(t *testing.T, admin *kadm.Client, at time.Time, want string, offset int64,
	flags ...string) {
	t.Helper()
	said, err := c.seek(t, "billing", at, flags...)
	if err != nil || !regexp.MustCompile(want).MatchString(said) {
		t.Fatalf("%v\n%s\nwant %s", err, said, want)
	}
	committed, err := admin.FetchOffsets(t.Context(), "billing")
	if now, _ := committed.Lookup("flights", 0); err != nil || now.At != offset {
		t.Fatalf("the group is at %d, want %d: %v", now.At, offset, err)
	}
}

// TestAGroupGoesBack: a group has read on since a backup, and goes back to where it was then. The
// command logs in as the broker does, and changes nothing while the group has members.
func TestAGroupGoesBack(t *testing.T) {
	t.Parallel()
	c := startSafeCluster(t)
	admin := c.makeFlights(t)
	reader := c.Client(t, kgo.ConsumeTopics("flights"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit())
	if err := reader.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	commit := func(offset int64) {
		t.Helper()
		last := &kgo.Record{Topic: "flights", Offset: offset - 1, LeaderEpoch: -1}
		if err := reader.CommitRecords(t.Context(), last); err != nil {
			t.Fatal(err)
		}
	}

	commit(10)
	then := backedUpMoment(t, c.Program)
	commit(20)

	saved := filepath.Join(t.TempDir(), "saved.csv")
	_, err := c.seek(t, "billing", then, "--save", saved)
	if err == nil || !strings.Contains(err.Error(), "stop its consumers") {
		t.Fatalf("the group has a member: %v", err)
	}
	reader.Close()
	c.mustSeek(t, admin, then, `flights +0 +20 +10 +-10\nnothing was changed`, 20, "--save", saved, "--dry-run")
	c.mustSeek(t, admin, then, `varve group seek --brokers .*--to-file `+saved+` billing`, 10, "--save", saved)
	if before, err := os.ReadFile(saved); err != nil || string(before) != "flights,0,20\n" {
		t.Errorf("%q was saved, %v", before, err)
	}

	// The offsets of a group that nobody used for long expire, and the backup still has them.
	if _, err := admin.DeleteGroup(t.Context(), "billing"); err != nil {
		t.Fatal(err)
	}
	c.mustSeek(t, admin, then, `flights +0 +- +10 +-\n.*had none there before`, 10)
}

// TestWhatIsLeftOfThen: since the backup, some records were removed, and then the whole topic was
// made again. The operator logs in by a name of its own.
func TestWhatIsLeftOfThen(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startSafeCluster(t)
	admin := c.makeFlights(t)
	offsets := kadm.Offsets{}
	offsets.AddOffset("flights", 0, 10, -1)
	if err := admin.CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	awaitBackup(t, c.Program)
	then := time.Now()

	offsets.AddOffset("flights", 0, 15, -1)
	if _, err := admin.DeleteRecords(t.Context(), offsets); err != nil {
		t.Fatal(err)
	}
	c.mustSeek(t, admin, then, `goes to 15, where the log begins now`, 15, "--bootstrap", c.Addr, "--command-config",
		c.Settings, "--save", filepath.Join(t.TempDir(), "saved.csv"))

	if _, err := admin.DeleteTopic(t.Context(), "flights"); err != nil {
		t.Fatal(err)
	}
	c.makeFlights(t)
	c.mustSeek(t, admin, then, `flights is left out: .* made again .*\nnothing was changed`, 0)

	for want, args := range map[string][]string{
		`no offsets of a group "biling"`: {"biling"},
		`in a topic "fligths"`:           {"billing", "--topic", "fligths"},
		`the oldest one is of `:          {"billing", "--at-time-of", "2001-01-01T00:00:00Z"},
		`is not a time such as`:          {"billing", "--at-time-of", "yesterday"},
		`--bootstrap: give both`:         {"billing", "--command-config", c.Settings},
	} {
		if _, err := c.seek(t, args[0], then, args[1:]...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
