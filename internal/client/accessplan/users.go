package accessplan

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/client/aclcheck"
)

const passwordLoss = "password of user %q: clients and brokers that have it cannot log in again. " +
	"Their open connections stay, unless the user is locked"

// SetPassword checks the name of a new user, or plans to replace the password of one that exists.
func SetPassword(name string, exists bool) (p plan.Plan, _ error) {
	if exists {
		p.Change("gives user %q a new password", name)
		p.Remove("the old "+passwordLoss, name)
		return p, nil
	}

	if err := aclcheck.CheckUser(name); err != nil {
		return p, err
	}
	p.Change("creates user %q", name)
	return p, nil
}

// DeleteUser plans to delete a user. It fails if there is none.
func DeleteUser(name string, exists bool) (p plan.Plan, _ error) {
	if !exists {
		return p, fmt.Errorf("there is no user %q: varve security user list names all", name)
	}
	p.Change("deletes user %q, but not its ACLs, quotas and delegation tokens", name)
	p.Remove("the "+passwordLoss, name)
	return p, nil
}

// LockUser plans to lock a user out. visible are the delegation tokens that the caller may describe.
func LockUser(name string, visible kadm.DelegationTokens) (p plan.Plan) {
	p.Remove("all connections and logins of user %q, until it is unlocked", name)

	isUser := func(who kadm.Principal) bool { return who.Name == name }
	count := 0
	for _, t := range visible {
		if isUser(t.Owner) || isUser(t.TokenRequesterPrincipal) || slices.ContainsFunc(t.Renewers, isUser) {
			count++
		}
	}

	tokens := "any delegation tokens"
	if count > 0 {
		tokens = "at least " + textfmt.Count(count, "delegation token")
	}
	p.Remove("%s that it owns, has requested or may renew, for good", tokens)
	return p
}
