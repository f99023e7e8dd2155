//go:build e2e

package clients

import (
	"fmt"
	"testing"

	"varve/internal/test/testenv"
)

// TestLogins has each client prove who it is in each way that it has, to one broker and to three,
// and go on when the brokers have another certificate. TestClients has the password on three.
func TestLogins(t *testing.T) {
	testenv.All(t)
	if *against != "varve" {
		t.Skip("only Varve is set up for logins")
	}
	for _, way := range []struct {
		by      protection
		brokers int
	}{{byPassword, 1}, {byToken, 1}, {byToken, 3}, {byCertificate, 1}, {byCertificate, 3}} {
		t.Run(fmt.Sprintf("%s at %d", way.by, way.brokers), func(t *testing.T) {
			run(t, acrossRenewal, safeSite(t, way.brokers, way.by))
		})
	}
}

// acrossRenewal is the short story. Each client produces, and reads in a group. After the renewal
// its producer goes on, and a new member, whose connections are new, reads on from the commits.
func acrossRenewal(t *testing.T, s site) []*contender {
	all := enter(t, s)
	each(all, (*contender).produceAndJoin)()
	s.renew(t)
	each(all, (*contender).resume)()
	each(all, (*contender).leave)()
	return all
}

// produceAndJoin has the client write to a topic of its own, and read that as the member "one".
func (c *contender) produceAndJoin() error {
	if err := c.createTopic(); err != nil {
		return err
	}

	// A client that cannot produce has the helper do it from now on.
	_, err := c.produce(c.name, "none", 20)
	if err := c.step("none", err); err != nil {
		return err
	}

	if _, err := c.do(fmt.Sprintf("join one %s-group %s", c.name, c.name)); err != nil {
		return err
	}
	return c.deliver("one")
}

// leave ends the member that resume has begun.
func (c *contender) leave() error {
	_, err := c.do("leave three")
	return err
}
