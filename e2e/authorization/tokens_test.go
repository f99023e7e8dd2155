//go:build e2e

package authorization

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tokens are the delegation tokens that one broker has made, by the names of their owners.
type tokens map[string]*kmsg.CreateDelegationTokenResponse

// tokenOwners stand for other users, whose tokens a user asks for. The user is a renewer of the
// token that joined owns.
var tokenOwners = []string{used, joined, forbidden}

// issueTokens has the administrator make the tokens that the users ask for.
func (l *link) issueTokens(users []*user) (tokens, error) {
	all := tokens{}
	for _, u := range users {
		for _, owner := range tokenOwners {
			req := kmsg.NewPtrCreateDelegationTokenRequest()
			req.SetVersion(3)
			setOwner(req, u.own(owner))
			if owner == joined {
				req.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User",
					PrincipalName: u.name()}}
			}

			answer, err := l.decoded(req)
			if err != nil {
				return nil, err
			}
			token := answer.(*kmsg.CreateDelegationTokenResponse)
			if token.ErrorCode != 0 {
				return nil, fmt.Errorf("%s makes no token: %s", l.addr, show(token))
			}
			all[u.own(owner)] = token
		}
	}
	return all, nil
}

// setOwner has a request ask for a token of another user.
func setOwner(req *kmsg.CreateDelegationTokenRequest, name string) {
	req.OwnerPrincipalType = new("User")
	req.OwnerPrincipalName = &name
}

// owners names the users whose tokens u asks for.
func (u *user) owners() []kmsg.DescribeDelegationTokenRequestOwner {
	var all []kmsg.DescribeDelegationTokenRequestOwner
	for _, owner := range tokenOwners {
		all = append(all, kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: "User", PrincipalName: u.own(owner)})
	}
	return all
}

// isOthersToken returns true if a comparison has this name for a token that was not issued for the
// user's questions.
func (u *user) isOthersToken(name string) bool {
	owner, isToken := strings.CutPrefix(name, "token of ")
	return isToken && !strings.HasPrefix(owner, u.own(""))
}

// substitute puts the HMAC of a token into a request that has the name of its owner in that place.
// Each broker has made other ones.
func (all tokens) substitute(req kmsg.Request) kmsg.Request {
	switch req := req.(type) {
	case *kmsg.RenewDelegationTokenRequest:
		sent := *req
		sent.HMAC = all[string(req.HMAC)].HMAC
		return &sent
	case *kmsg.ExpireDelegationTokenRequest:
		sent := *req
		sent.HMAC = all[string(req.HMAC)].HMAC
		return &sent
	}
	return req
}
