package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/pgserver"
)

const (
	benchACLs = 10_000

	// benchQuota is more bytes per second than any client moves: it is counted, and holds up
	// nobody.
	benchQuota = 1e12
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

// startSafeVarve runs `varve broker` with one listener more, which encrypts, or else with all that
// decides what clients may do and how much of it.
func startSafeVarve(binary, dir string, encrypts bool) (*broker, error) {
	pg, err := pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "postgres")})
	if err != nil {
		return nil, err
	}
	ports, err := freePorts(2)
	if err != nil {
		return nil, errors.Join(err, pg.Stop())
	}
	settings := []string{"node.id=1", "varve.http.listen=127.0.0.1:0", "log.dirs=" + filepath.Join(dir, "log"),
		"varve.metadata.url=" + pg.URL()}
	encrypted := ""
	login := ""
	if encrypts {
		certificate, err := makeCertificate(binary, dir)
		if err != nil {
			return nil, errors.Join(err, pg.Stop())
		}
		encrypted = fmt.Sprint("127.0.0.1:", ports[1])
		settings = append(settings, fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,SSL://%s", ports[0], encrypted),
			"ssl.keystore.location="+certificate)
	} else {
		login = fmt.Sprint("127.0.0.1:", ports[1])
		settings = append(settings,
			fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,SASL_PLAINTEXT://%s", ports[0], login),
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"connections.max.reauth.ms=3600000", "allow.everyone.if.no.acl.found=true",
			"varve.audit.log="+filepath.Join(dir, "audit.log"))
	}

	config := filepath.Join(dir, "varve.properties")
	if err := os.WriteFile(config, []byte(strings.Join(settings, "\n")), 0o600); err != nil {
		return nil, errors.Join(err, pg.Stop())
	}
	b, err := startVarve(binary, dir, "broker", "--config", config)
	if err != nil {
		return nil, errors.Join(err, pg.Stop())
	}
	b.encrypted = encrypted
	b.login = login
	stop := b.stop
	b.stop = func() error { return errors.Join(stop(), pg.Stop()) }
	if !encrypts {
		err = guard(b.addr)
	}
	if err != nil {
		return nil, errors.Join(err, b.stop())
	}
	return b, nil
}

// startSafeKafka runs Kafka with one listener more, which encrypts.
func startSafeKafka(script, varve, dir string) (*broker, error) {
	certificate, err := makeCertificate(varve, dir)
	if err != nil {
		return nil, err
	}
	ports, err := freePorts(2) // the controller has the next one after the first
	if err != nil {
		return nil, err
	}

	clients := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d", ports[0], ports[1])
	b, err := startKafka(script, dir, "--port", fmt.Sprint(ports[0]),
		fmt.Sprintf("listeners=%s,CONTROLLER://127.0.0.1:%d", clients, ports[0]+1), "advertised.listeners="+clients,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL", "ssl.keystore.type=PEM",
		"ssl.keystore.location="+certificate)
	if err == nil {
		b.encrypted = fmt.Sprint("127.0.0.1:", ports[1])
	}
	return b, err
}

// guard makes ACLs, of which some are about the topic of the measures, and a quota for everybody.
func guard(addr string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx := context.Background()
	acls := kmsg.NewPtrCreateACLsRequest()
	for i := range benchACLs {
		acl := kmsg.NewCreateACLsRequestCreation()
		acl.ResourceType = kmsg.ACLResourceTypeTopic
		acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		acl.ResourceName = fmt.Sprint("topic-", i)
		acl.Principal = fmt.Sprint("User:", i)
		if i%100 == 0 {
			acl.ResourceName = "bench"
		}
		if i == 0 {
			acl.Principal = "User:ANONYMOUS"
		}
		acl.Host = "*"
		acl.Operation = kmsg.ACLOperationAll
		acl.PermissionType = kmsg.ACLPermissionTypeAllow
		acls.Creations = append(acls.Creations, acl)
	}
	if _, err := acls.RequestWith(ctx, cl); err != nil {
		return err
	}

	user := "ANONYMOUS"
	_, err = kadm.NewClient(cl).AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: benchQuota},
			{Key: "consumer_byte_rate", Value: benchQuota}, {Key: "request_percentage", Value: benchQuota}},
	}})
	return err
}

// guarded measures produce-8, and acks.
func guarded(r *run) (figures, error) {
	f, err := produceOver(8)(r)
	if err != nil {
		return nil, err
	}
	if err := createTopic(r.addr, "bench-acks", 64, r.system.topic); err != nil {
		return nil, err
	}
	f["acks/s"], _, err = acknowledge(r.addr, "bench-acks", 64, 64, r.length)
	return f, err
}
