package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// makeCertificate has Varve make a certificate for this machine, and returns its file.
func makeCertificate(varve, dir string) (string, error) {
	certs := filepath.Join(dir, "certs")
	out, err := exec.Command(varve, "certs", certs, "127.0.0.1").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("varve certs: %w: %s", err, out)
	}
	return filepath.Join(certs, "127.0.0.1.pem"), nil
}

// startOpenVarve runs `varve broker` without any of the settings that startGuardedVarve adds.
func startOpenVarve(binary, dir string) (*broker, error) {
	return startVarve(binary, dir, []string{"listeners=PLAINTEXT://127.0.0.1:0"})
}

// startWithListener runs `varve broker` with two listeners. The first is PLAINTEXT, and there bench
// makes topics and users. The second speaks the protocol, and its address is returned.
func startWithListener(binary, dir, protocol string, settings ...string) (b *broker, second string, err error) {
	port, release, err := testcluster.ReservePorts(2)
	if err != nil {
		return nil, "", err
	}
	second = loopback(port + 1)

	listeners := fmt.Sprintf("listeners=PLAINTEXT://%s,%s://%s", loopback(port), protocol, second)
	if b, err = startVarve(binary, dir, append(settings, listeners)); err != nil {
		return nil, "", errors.Join(err, release())
	}
	b.addr = loopback(port)
	b.afterStop(release)
	return b, second, nil
}

// startVarveWithTLS runs `varve broker` with one listener more, which encrypts.
func startVarveWithTLS(binary, dir string, settings ...string) (*broker, error) {
	certificate, err := makeCertificate(binary, dir)
	if err != nil {
		return nil, err
	}
	b, encrypted, err := startWithListener(binary, dir, "SSL",
		append(settings, "ssl.keystore.location="+certificate)...)
	if err != nil {
		return nil, err
	}
	b.encrypted, b.binary = encrypted, binary
	return b, nil
}

// startGuardedVarve runs `varve broker` with all that decides who clients are, what they may do,
// and how much of it. Only TLS is off.
func startGuardedVarve(binary, dir string) (*broker, error) {
	p, err := startProvider()
	if err != nil {
		return nil, err
	}
	b, login, err := startWithListener(binary, dir, "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER", "connections.max.reauth.ms=3600000",
		"sasl.oauthbearer.jwks.endpoint.url="+p.server.URL, "sasl.oauthbearer.expected.issuer="+p.server.URL,
		"sasl.oauthbearer.expected.audience="+audience,

		// ANONYMOUS is who comes by the first listener. For the measured clients, ACLs decide.
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS", "varve.audit.log="+filepath.Join(dir, "audit.log"),

		// A broker keeps a tenth of its connections for the listener of other brokers. The measure
		// renewals needs that tenth, too.
		"inter.broker.listener.name=SASL_PLAINTEXT",
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "+
			"username=%q password=%q;", benchUser, benchPassword))
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	b.login = login
	b.provider = p
	b.afterStop(p.stop)

	if err := guard(b.addr); err != nil {
		return nil, errors.Join(err, b.stop())
	}

	// guard makes the user last. A broker that lets the user in has the ACLs and the quota, too.
	err = testwait.Retry(10*time.Second, 10*time.Millisecond, func() error { return logInOnce(b.login) })
	if err != nil {
		return nil, errors.Join(err, b.stop())
	}
	return b, nil
}

// startKafkaWithTLS runs Kafka with one listener more, which encrypts.
func startKafkaWithTLS(script, varve, dir string, args ...string) (*broker, error) {
	certificate, err := makeCertificate(varve, dir)
	if err != nil {
		return nil, err
	}

	// The script expects the controller on the port after the first.
	port, release, err := testcluster.ReservePorts(3)
	if err != nil {
		return nil, err
	}
	encrypted := loopback(port + 2)
	clients := fmt.Sprintf("PLAINTEXT://%s,SSL://%s", loopback(port), encrypted)

	b, err := startKafka(script, dir, append(args, "--port", fmt.Sprint(port),
		fmt.Sprintf("listeners=%s,CONTROLLER://%s", clients, loopback(port+1)), "advertised.listeners="+clients,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL", "ssl.keystore.type=PEM",
		"ssl.keystore.location="+certificate)...)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	b.encrypted = encrypted
	b.afterStop(release)
	return b, nil
}
