package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/security"
)

// A client that has logged in needs no right to get tokens for itself. The owner and the renewers
// of a token may renew, expire and see it.
var (
	_ = register(api{key: kmsg.CreateDelegationToken, min: 1, max: 3, slow: true,
		needs: rights{{toCreateTokens, onUser}}, asks: true, handle: handleCreateDelegationToken})
	_ = register(api{key: kmsg.RenewDelegationToken, min: 1, max: 2, current: true, needs: rights{},
		handle: handleRenewDelegationToken})
	_ = register(api{key: kmsg.ExpireDelegationToken, min: 1, max: 2, current: true, needs: rights{},
		handle: handleExpireDelegationToken})
	_ = register(api{key: kmsg.DescribeDelegationToken, min: 1, max: 3,
		needs: rights{{toDescribe, onToken}, {toDescribeTokens, onUser}}, asks: true,
		handle: handleDescribeDelegationToken})
)

// TokenStore keeps delegation tokens.
type TokenStore interface {
	CreateToken(ctx context.Context, t metadata.DelegationToken) error
	RenewToken(ctx context.Context, id string, expires time.Time) error
	DeleteTokens(ctx context.Context, ids []string) error
}

// errNoTokenRequest is for clients that have shown no password or certificate. A token would
// replace one. And a client that logged in by a token could get itself one token after the other,
// for ever.
var errNoTokenRequest = kafkaerr.New(kerr.DelegationTokenRequestNotAllowed,
	"Delegation Token requests are not allowed on PLAINTEXT/1-way SSL channels and on delegation token authenticated "+
		"channels.")

// mayUseTokens returns true if the client that sent r may ask for tokens
// (KafkaApis.allowTokenRequests).
func mayUseTokens(r *request) bool { return r.principal != anonymous && !r.byToken }

// handleCreateDelegationToken makes a token for the client, or for a user for whom it may do that
// (KIP-373).
func handleCreateDelegationToken(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.CreateDelegationTokenRequest)
	owner := r.principal
	if req.OwnerPrincipalType != nil && req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		owner = principalOf(*req.OwnerPrincipalType, *req.OwnerPrincipalName)
	}

	if err := s.checkCreation(r, owner, req.Renewers); err != nil {
		refused := metadata.DelegationToken{Owner: string(owner), Requester: string(r.principal)}
		return answer(s.createdToken(refused, err))
	}

	var renewers []Principal
	for _, renewer := range req.Renewers {
		renewers = append(renewers, principalOf(renewer.PrincipalType, renewer.PrincipalName))
	}

	token := s.cfg.Tokens.Issue(owner, r.principal, renewers, req.MaxLifetimeMillis, s.now())
	return later(func(ctx context.Context) reply {
		// The client may log in by the token at once, so this broker has to know it.
		err := s.refusal(s.cfg.Access.CreateToken(ctx, token))
		s.refresh(ctx)
		return answer(s.createdToken(token, err))
	})
}

// checkCreation refuses a token as Kafka does, in its order.
func (s *Server) checkCreation(r *request, owner Principal,
	renewers []kmsg.CreateDelegationTokenRequestRenewer) *kafkaerr.Error {
	notAUser := func(renewer kmsg.CreateDelegationTokenRequestRenewer) bool { return renewer.PrincipalType != "User" }
	switch {
	case !mayUseTokens(r):
		return errNoTokenRequest
	case owner != r.principal && !s.enforce(r, toCreateTokens, aUser(owner)):
		return kafkaerr.New(kerr.DelegationTokenAuthorizationFailed, "Delegation Token authorization failed.")
	case slices.ContainsFunc(renewers, notAUser):
		return kafkaerr.New(kerr.InvalidPrincipalType, "Supplied principalType is not supported.")
	case !s.cfg.Tokens.Enabled():
		return security.ErrNoTokens
	}
	return nil
}

// createdToken answers with a token, or with whose it would have been.
func (s *Server) createdToken(token metadata.DelegationToken, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrCreateDelegationTokenResponse()
	resp.PrincipalType, resp.PrincipalName, _ = strings.Cut(token.Owner, ":")
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName, _ = strings.Cut(token.Requester, ":")

	if err != nil {
		resp.ErrorCode = err.Code.Code
		resp.IssueTimestamp = noTime(err)
		resp.ExpiryTimestamp = noTime(err)
		resp.MaxTimestamp = noTime(err)
		return resp
	}

	resp.IssueTimestamp = token.Issued.UnixMilli()
	resp.ExpiryTimestamp = token.Expires.UnixMilli()
	resp.MaxTimestamp = token.Ends.UnixMilli()
	resp.TokenID = token.ID
	resp.HMAC = s.cfg.Tokens.HMAC(token.ID)
	return resp
}

// noTime returns what Kafka answers in place of a time: its brokers -1, and its controller, which
// they ask, 0.
func noTime(err *kafkaerr.Error) int64 {
	switch err.Code {
	case kerr.DelegationTokenRequestNotAllowed, kerr.DelegationTokenAuthorizationFailed, kerr.InvalidPrincipalType:
		return -1
	}
	return 0
}

func handleRenewDelegationToken(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.RenewDelegationTokenRequest)
	token, err := s.tokenOf(r, req.HMAC)
	var expires time.Time
	if err == nil {
		expires, err = s.cfg.Tokens.Renew(token, r.principal, req.RenewTimeMillis, s.now())
	}

	return s.changeToken(err, expires, func(ctx context.Context) error {
		return s.cfg.Access.RenewToken(ctx, token.ID, expires)
	}, func(code int16, expires int64) kmsg.Response {
		s.auditTokenChange(r, token, code)
		resp := kmsg.NewPtrRenewDelegationTokenResponse()
		resp.ErrorCode = code
		resp.ExpiryTimestamp = expires
		return resp
	})
}

// handleExpireDelegationToken has a token end earlier. With a period below 0 it ends now, and is
// gone.
func handleExpireDelegationToken(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ExpireDelegationTokenRequest)
	token, err := s.tokenOf(r, req.HMAC)
	var expires time.Time
	if err == nil {
		expires, err = s.cfg.Tokens.Expire(token, r.principal, req.ExpiryPeriodMillis, s.now())
	}

	return s.changeToken(err, expires, func(ctx context.Context) error {
		if req.ExpiryPeriodMillis < 0 {
			return s.cfg.Access.DeleteTokens(ctx, []string{token.ID})
		}
		return s.cfg.Access.RenewToken(ctx, token.ID, expires)
	}, func(code int16, expires int64) kmsg.Response {
		s.auditTokenChange(r, token, code)
		resp := kmsg.NewPtrExpireDelegationTokenResponse()
		resp.ErrorCode = code
		resp.ExpiryTimestamp = expires
		return resp
	})
}

// tokenOf returns the token with an HMAC that the client of r has sent.
func (s *Server) tokenOf(r *request, hmac []byte) (metadata.DelegationToken, *kafkaerr.Error) {
	if !mayUseTokens(r) {
		return metadata.DelegationToken{}, errNoTokenRequest
	}
	return s.cfg.Tokens.Find(s.access().Tokens, hmac)
}

// changeToken makes a change, unless err refuses it, and answers with when the token expires.
func (s *Server) changeToken(err *kafkaerr.Error, expires time.Time, change func(context.Context) error,
	tell func(code int16, expires int64) kmsg.Response) reply {
	if err != nil {
		return answer(tell(err.Code.Code, noTime(err)))
	}

	return later(func(ctx context.Context) reply {
		err := change(ctx)
		s.refresh(ctx)
		if err != nil {
			return answer(tell(s.code(err), 0))
		}
		return answer(tell(0, expires.UnixMilli()))
	})
}

// handleDescribeDelegationToken lists the tokens that the client may see, with what it takes to log
// in by them.
func handleDescribeDelegationToken(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrDescribeDelegationTokenResponse()
	switch {
	case !mayUseTokens(r):
		resp.ErrorCode = errNoTokenRequest.Code.Code
		return answer(resp)
	case !s.cfg.Tokens.Enabled():
		resp.ErrorCode = security.ErrNoTokens.Code.Code
		return answer(resp)
	}

	// Null stands for all owners. The client still gets only the tokens that it may see.
	owners := r.Request.(*kmsg.DescribeDelegationTokenRequest).Owners
	for _, token := range s.access().Tokens {
		isAsked := owners == nil || slices.ContainsFunc(owners, func(o kmsg.DescribeDelegationTokenRequestOwner) bool {
			return security.BelongsTo(token, principalOf(o.PrincipalType, o.PrincipalName))
		})
		if isAsked && s.maySee(r, token) {
			resp.TokenDetails = append(resp.TokenDetails, s.detailsOf(token))
		}
	}
	return answer(resp)
}

// maySee returns true if the client that sent r may see a token, and so use it
// (DelegationTokenManager.filterToken).
func (s *Server) maySee(r *request, token metadata.DelegationToken) bool {
	return security.BelongsTo(token, r.principal) || s.allows(r, toDescribe, aToken(token.ID)) ||
		s.allows(r, toDescribeTokens, aUser(Principal(token.Owner)))
}

func (s *Server) detailsOf(token metadata.DelegationToken) kmsg.DescribeDelegationTokenResponseTokenDetail {
	detail := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	detail.PrincipalType, detail.PrincipalName, _ = strings.Cut(token.Owner, ":")
	detail.TokenRequesterPrincipalType, detail.TokenRequesterPrincipalName, _ = strings.Cut(token.Requester, ":")
	detail.IssueTimestamp = token.Issued.UnixMilli()
	detail.ExpiryTimestamp = token.Expires.UnixMilli()
	detail.MaxTimestamp = token.Ends.UnixMilli()

	// A client logs in with id and HMAC, so any client that sees a token can use it.
	detail.TokenID = token.ID
	detail.HMAC = s.cfg.Tokens.HMAC(token.ID)

	for _, name := range token.Renewers {
		renewer := kmsg.NewDescribeDelegationTokenResponseTokenDetailRenewer()
		renewer.PrincipalType, renewer.PrincipalName, _ = strings.Cut(name, ":")
		detail.Renewers = append(detail.Renewers, renewer)
	}
	return detail
}

// principalOf returns the principal whose type and name a request has apart.
func principalOf(kind, name string) Principal { return Principal(kind + ":" + name) }
