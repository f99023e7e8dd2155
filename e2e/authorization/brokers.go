//go:build e2e

package authorization

import (
	"fmt"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
)

// Super users of both brokers.
const (
	Administrator = "broker" // makes what the others ask for
	superUser     = "super"  // asks as the others do
)

// patience is how long an answer may take.
const patience = 20 * time.Second

// Start runs a Kafka and a Varve that decide by ACLs, and returns their addresses. Their one
// listener lets in the administrator and the users by [LogIn]. Only Kafka gets the properties.
func Start(t *testing.T, users []string, kafkaProperties ...string) (kafka, here string) {
	t.Helper()
	ofKafka := append([]string{"listener.security.protocol.map=" + protocols + ",CONTROLLER:PLAINTEXT"},
		kafkaProperties...)
	for name, value := range settings(users) {
		ofKafka = append(ofKafka, name+"="+value)
	}
	return testcluster.StartKafka(t, t.TempDir(), ofKafka...).Addr, startVarve(t, users).Address(1)
}

// startVarve is Start without a Kafka.
func startVarve(t *testing.T, users []string, options ...testcluster.ClusterOption) *testcluster.Cluster {
	t.Helper()
	options = append(options, testcluster.Set("listener.security.protocol.map", protocols))
	for name, value := range settings(users) {
		options = append(options, testcluster.Set(name, value))
	}
	return testcluster.StartCluster(t, t.TempDir(), 1, options...)
}

// protocols has the brokers' one listener ask for a login.
const protocols = "PLAINTEXT:SASL_PLAINTEXT"

// settings are those that both brokers have.
func settings(users []string) map[string]string {
	return map[string]string{
		"sasl.enabled.mechanisms":                        "PLAIN",
		"sasl.mechanism.inter.broker.protocol":           "PLAIN",
		"listener.name.plaintext.plain.sasl.jaas.config": jaas(users),
		"authorizer.class.name":                          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                                    "User:ANONYMOUS;User:" + Administrator + ";User:" + superUser,
		"delegation.token.secret.key":                    "key-of-tokens",
	}
}

// jaas is a login module for PLAIN that knows all users, each with the name for a password.
func jaas(users []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q",
		Administrator, Administrator)
	for _, name := range append([]string{Administrator}, users...) {
		fmt.Fprintf(&b, " user_%s=%q", name, name)
	}
	return b.String() + ";"
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("authorization"))

// LogIn makes a new connection to a broker of [Start] that of a user.
func LogIn(conn net.Conn, user string) error {
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.SetVersion(1)
	handshake.Mechanism = "PLAIN"
	authenticate := kmsg.NewPtrSASLAuthenticateRequest()
	authenticate.SetVersion(2)
	authenticate.SASLAuthBytes = []byte("\x00" + user + "\x00" + user)

	for _, req := range []kmsg.Request{handshake, authenticate} {
		reply, err := compare.Ask(conn, formatter.AppendRequest(nil, req, 7), patience)
		if err != nil {
			return err
		}

		// UNSUPPORTED_SASL_MECHANISM, ILLEGAL_SASL_STATE, SASL_AUTHENTICATION_FAILED
		answer, err := reply.Decode(req.Key(), req.GetVersion())
		if err != nil || compare.HasError(reflect.ValueOf(answer), 33, 34, 58) {
			return fmt.Errorf("%s does not let %s in: %v %+v", conn.RemoteAddr(), user, reply, answer)
		}
	}
	return nil
}
