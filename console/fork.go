package console

import (
	"net/url"
	"time"

	"varve/internal/admin/fork"
	"varve/internal/client/kafkaops"
	"varve/internal/httpapi"
)

type forkPage struct {
	Report, Mistake string
	Confirmation    url.Values // nil: there is nothing to confirm
}

func (v *visit) forkRequest() (fork.Request, error) {
	request := fork.Request{Topic: v.r.PathValue("topic"), As: v.text("as")}
	if until := v.text("until"); until != "" && until != "end" {
		at, err := kafkaops.ParseTime(until, time.Now())
		if err != nil {
			return request, badInput("%q is no place to end. Write end, %s.", until, timeHint)
		}
		request.At = &at
	}
	return request, nil
}

// previewFork asks for the fork's name and end, and then shows a dry run.
func (v *visit) previewFork() error {
	if _, err := v.topic(toRead, toDescribeConfigs); err != nil {
		return err
	}
	if v.console.cfg.Admin == nil {
		return errNoAdminAPI
	}

	var page forkPage
	request, err := v.forkRequest()
	if err == nil && request.As != "" {
		request.DryRun = true
		_, page.Report, err = runAdmin(v, httpapi.Fork, request)
	}
	if err != nil {
		page.Mistake = problemOf(err).text
	} else if request.As != "" {
		page.Confirmation = url.Values{"as": {request.As}}
		if request.At != nil { // -15m must not move while the person reads
			page.Confirmation.Set("until", request.At.UTC().Format(time.RFC3339Nano))
		}
	}
	return v.show("fork", "topics", request.Topic, page)
}

func (v *visit) fork() error {
	request, err := v.forkRequest()
	if err != nil {
		return err
	}
	_, report, err := runAdmin(v, httpapi.Fork, request)
	if err != nil {
		return err
	}
	return v.show("report", "topics", "The fork is created", reportPage{request.As, report})
}
