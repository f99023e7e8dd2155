package console

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/admin"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

// A reportPage has what an admin operation has said while it made a topic.
type reportPage struct{ Topic, Report string }

var errNoAdminAPI = &problem{http.StatusForbidden,
	"This broker does not do this, because varve.api.enable is false."}

var errNoTable = &problem{http.StatusNotFound, "This topic has no table."}

// runAdmin runs an operation of the admin service as the person, and returns its result and its
// report. The service checks the permissions, and writes the audit log.
func runAdmin[Req, Res any](v *visit, op httpapi.Operation[Req, Res], request Req) (result Res, report string,
	err error) {
	if v.console.cfg.Admin == nil {
		return result, "", errNoAdminAPI
	}
	var lines []string
	returned, err := v.console.cfg.Admin(v.ctx, func(ctx context.Context, s *admin.Service) (any, error) {
		return op.Run(ctx, s, v.user(), request, func(e admin.Event) {
			if e.Copy == nil {
				lines = append(lines, e.Text)
			}
		})
	})
	if _, denied := errors.AsType[*admin.PermissionError](err); denied {
		return result, "", &problem{http.StatusForbidden, err.Error()}
	}
	if errors.Is(err, admin.ErrNoTable) {
		return result, "", errNoTable
	}
	if err != nil {
		return result, "", &problem{http.StatusUnprocessableEntity, err.Error()}
	}
	result, _ = returned.(Res)
	return result, strings.Join(lines, "\n"), nil
}

// refusalOf returns why a broker has refused a change, or nil for code 0.
func refusalOf(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return badInput("%s", kafkaops.Reason(kafkaops.WithMessage(kerr.ErrorForCode(code), orEmpty(message))))
}

// index returns the index of keys and times, with the person's permissions.
func (v *visit) index() kafkaops.Index {
	return admin.NewIndex(func(ctx context.Context, req admin.CandidatesRequest) (*admin.CandidatesPage, error) {
		if v.console.cfg.Admin == nil {
			return nil, errNoAdminAPI
		}
		returned, err := v.console.cfg.Admin(ctx, func(ctx context.Context, s *admin.Service) (any, error) {
			return s.Candidates(ctx, v.user(), req, func(admin.Event) {})
		})
		page, _ := returned.(*admin.CandidatesPage)
		return page, err
	})
}
