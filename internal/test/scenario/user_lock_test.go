package scenario

import (
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"varve/internal/admin"
	"varve/internal/auth/userlock"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/security"
)

// connectAs returns a function that sends a request to a broker, over one connection while that
// stays open.
func (r *consoleRig) connectAs(addr string, login scram.Auth) func() error {
	certificates, err := security.NewTLS(security.TLSConfig{TruststoreLocation: r.users.Authority()}, nil)
	r.must(err)
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DialTLSConfig(certificates.Client("127.0.0.1")),
		kgo.SASL(login.AsSha512Mechanism()))
	r.must(err)
	r.t.Cleanup(client.Close)
	return func() error {
		_, err := client.SeedBrokers()[0].Request(r.t.Context(), kmsg.NewPtrListGroupsRequest())
		return err
	}
}

// userCommand returns the words of varve security user, as a user gives it.
func (r *consoleRig) userCommand(user, command string) []string {
	return words("security user "+command, "--brokers", r.addr, "--command-config",
		r.users.File(user, "client.properties"))
}

func (r *consoleRig) storeLock(principal string) {
	r.must(r.store.AlterConfigs(r.t.Context(), metadata.ConfigResource{Broker: userlock.StoreID},
		[]metadata.ConfigEdit{{Name: principal, Value: new(userlock.Value)}}, false))
}

// TestUserLock: when the command returns, a super user is out of both brokers.
func TestUserLock(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	super := map[string]string{"super.users": "User:broker;User:admin;User:alice"}
	r := startAPIRig(t, super)
	r.storeLock("User:broker") // the second broker lifts it
	second := startConsoleRig(t, r.users.Settings(), super,
		map[string]string{"node.id": "2", "varve.metadata.url": r.database, "varve.bucket.url": r.bucket})
	eventually(t, r.connectAs(r.addr, scram.Auth{User: "broker", Pass: r.users.Passwords["broker"]}))
	eventually(t, func() error {
		if m, err := r.admin.BrokerMetadata(t.Context()); err != nil || len(m.Brokers) < 2 {
			return errors.Join(errors.New("a broker is missing"), err)
		}
		return nil
	})

	token := func(of kadm.CreateDelegationToken) scram.Auth {
		made, err := r.admin.CreateDelegationToken(t.Context(), of)
		r.must(err)
		return scram.Auth{User: made.TokenID, Pass: base64.StdEncoding.EncodeToString(made.HMAC), IsToken: true}
	}
	alice := kadm.Principal{Type: "User", Name: "alice"}
	logins := []scram.Auth{{User: "alice", Pass: r.users.Passwords["alice"]},
		token(kadm.CreateDelegationToken{Owner: &alice}),
		token(kadm.CreateDelegationToken{Renewers: []kadm.Principal{alice}})}
	unrelated := token(kadm.CreateDelegationToken{})
	mustSay(t, "there was no lock on alice", r.userCommand("admin", "unlock alice")...)
	var open []func() error
	for _, login := range logins {
		open = append(open, r.connectAs(r.addr, login), r.connectAs(second.addr, login))
	}
	for _, request := range open {
		r.must(request())
	}
	session := r.logIn("alice", "127.0.0.1")
	mustSay(t, "", r.as("alice", "topic deleted")...)

	mustSay(t, "locked alice", r.userCommand("admin", "lock User:alice")...)
	for i, request := range open {
		if request() == nil {
			t.Errorf("connection %d is still served", i)
		}
	}
	session.see("topics", http.StatusSeeOther)
	mustRefuse(t, "password", r.as("alice", "topic deleted")...)
	mustRefuse(t, "the user is locked", r.userCommand("alice", "unlock alice")...)
	_, err := r.admin.AlterBrokerConfigsState(t.Context(), nil) // replaces all of the cluster's settings
	r.must(err)
	mustSay(t, "User:alice\n", r.userCommand("admin", "locks")...)

	mustSay(t, "unlocked alice", r.userCommand("admin", "unlock alice")...)
	r.must(r.connectAs(second.addr, unrelated)())
	for _, login := range logins {
		err := r.connectAs(second.addr, login)()
		if errors.Is(err, kerr.SaslAuthenticationFailed) != login.IsToken {
			t.Errorf("after unlock, %s: %v", login.User, err)
		}
	}

	// A broker also follows a lock that it only reads in the metadata.
	request := r.connectAs(second.addr, logins[0])
	r.must(request())
	r.storeLock("User:alice")
	eventually(t, func() error {
		if request() == nil {
			return errors.New("the connection is still served")
		}
		return nil
	})
}

func TestUserCommandsSayWhatTheyDid(t *testing.T) {
	t.Parallel()
	r := startAPIRig(t, nil)
	r.allow(kmsg.ACLOperationAlterConfigs, admin.ClusterResource)
	mustRefuse(t, "CLUSTER_AUTHORIZATION_FAILED", r.userCommand("alice", "lock admin")...)
	for name, why := range map[string]string{"broker": "brokers connect", "admin": "you are logged in",
		"ANONYMOUS": "without a login", "*": "name one user"} {
		mustRefuse(t, why, r.userCommand("admin", "lock "+name)...)
	}
	mustSay(t, "[]", r.userCommand("admin", "locks --format json")...)

	mustSay(t, "replaced the password of alice",
		append(r.userCommand("admin", "create alice"), "--password-file", writeText(t, "password", "new\n"))...)
	for command, note := range map[string]string{"lock alcie": "spelling", "delete alice": "user lock alice"} {
		_, stderr, err := testcli.RunWithStderr(t, r.userCommand("admin", command)...)
		if err != nil || !strings.Contains(stderr, note) {
			t.Errorf("%s: %v\n%s", command, err, stderr)
		}
		if command == "delete alice" {
			lock := testcli.Advice(t, stderr, "security user lock")
			mustSay(t, "locked alice", r.userCommand("admin", strings.Join(lock[2:], " "))...)
		}
	}
}

func TestLockedUserSeesNoMetrics(t *testing.T) {
	t.Parallel()
	testcli.UseProcesses(t)
	p, users := startFortress(t, testpg.URL(t))
	s := newScraper(t, p.Address("http"), users.Authority())
	_, err := s.ask("/metrics", "admin", users.Passwords["admin"], http.StatusOK)
	check(t, err)
	mustSay(t, "locked admin", words("security user lock admin --brokers", p.Address("kafka"), "--command-config",
		users.File("broker", "client.properties"))...)
	_, err = s.ask("/metrics", "admin", users.Passwords["admin"], http.StatusUnauthorized)
	check(t, err)
}

// TestLocksSurviveARestore: a drill restores the newest backup, and compares it with the cluster.
func TestLocksSurviveARestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	r := &consoleRig{t: t, store: c.Store}
	r.storeLock("User:early")
	saveBackup(t, c)
	r.storeLock("User:late")
	if said := drillOutput(t, c, "text"); !strings.Contains(said, "User:late") || strings.Contains(said, "User:early") {
		t.Errorf("the drill says\n%s", said)
	}
}
