package glue

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"

	"varve/internal/auth/awscreds"
	"varve/internal/base/urls"
	"varve/internal/bucket/transport"
	"varve/internal/config"
)

const (
	requestTimeout   = 20 * time.Second
	maxResponseBytes = 32 << 20
	maxErrorBytes    = 64 << 10
	pageSize         = 100 // Glue's max
)

// The refusals that callers handle. They match an *Error by errors.Is.
var (
	ErrNotFound = errors.New("the table or the database does not exist")
	ErrConflict = errors.New("the table was changed concurrently")
)

// An Error is a response of Glue that is no success.
type Error struct {
	Operation string
	Code      string // such as AccessDeniedException, or the HTTP status
	Message   string
}

func (e *Error) Error() string {
	text := fmt.Sprintf("glue:%s: %s: %.500s", e.Operation, e.Code, e.Message)
	if e.Code == "AccessDeniedException" {
		text += " (give the brokers that permission, also in Lake Formation if it governs the database)"
	}
	return text
}

// ErrorCode returns Code, as the SDK's errors do.
func (e *Error) ErrorCode() string { return e.Code }

// Is implements errors.Is.
func (e *Error) Is(target error) bool {
	switch e.Code {
	case "EntityNotFoundException":
		return target == ErrNotFound
	case "AlreadyExistsException", "ConcurrentModificationException":
		return target == ErrConflict
	}
	return false
}

// A Client calls Glue. It retries nothing, and is safe for concurrent use.
type Client struct {
	address Address
	keys    *awscreds.Provider
	signer  *v4.Signer
	http    *http.Client
}

// New returns a Client. It reads the AWS configuration if the address has no region, and sends no request.
func New(ctx context.Context, a Address) (*Client, error) {
	var load []func(*awsconfig.LoadOptions) error
	if a.Profile != "" {
		load = append(load, awsconfig.WithSharedConfigProfile(a.Profile))
	}
	if a.Region == "" {
		cfg, err := awsconfig.LoadDefaultConfig(ctx, load...)
		if err != nil {
			return nil, fmt.Errorf("%s: read the AWS configuration: %w", config.TableGlue, err)
		}
		a.Region = cfg.Region
	}
	if a.Region == "" {
		return nil, fmt.Errorf("%s names no region, and AWS_REGION is not set: add ?region=REGION", config.TableGlue)
	}
	a.Endpoint = cmp.Or(a.Endpoint, endpointOf(a.Region))
	load = append(load, awsconfig.WithRegion(a.Region))

	return &Client{
		address: a,
		keys:    awscreds.New(awscreds.DefaultChain(load...), awscreds.DefaultReread),
		signer:  v4.NewSigner(),
		http: &http.Client{
			Transport:     transport.New(),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// Close ends the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// A request has the members of all five operations.
type request struct {
	DatabaseName string
	Name         string `json:",omitempty"`
	TableInput   *Table `json:",omitempty"`
	VersionID    string `json:"VersionId,omitempty"`
	SkipArchive  bool   `json:",omitempty"`
	MaxResults   int    `json:",omitempty"`
	NextToken    string `json:",omitempty"`
}

// Get returns a table, or ErrNotFound.
func (c *Client) Get(ctx context.Context, name string) (*Table, error) {
	var response struct{ Table Table }
	if err := c.call(ctx, "GetTable", request{Name: name}, &response); err != nil {
		return nil, err
	}
	return &response.Table, nil
}

// List calls visit for each table of the database.
func (c *Client) List(ctx context.Context, visit func(*Table)) error {
	next := request{MaxResults: pageSize}
	for {
		var response struct {
			TableList []Table
			NextToken string
		}
		if err := c.call(ctx, "GetTables", next, &response); err != nil {
			return c.explainNotFound(err)
		}
		for i := range response.TableList {
			visit(&response.TableList[i])
		}

		if response.NextToken == "" {
			return nil
		}
		next.NextToken = response.NextToken
	}
}

// Create adds a table. ErrConflict: its name is taken.
func (c *Client) Create(ctx context.Context, t Table) error {
	return c.explainNotFound(c.call(ctx, "CreateTable", request{TableInput: &t}, &struct{}{}))
}

// Update replaces a table. ErrConflict: it no longer has t.VersionID.
func (c *Client) Update(ctx context.Context, t Table) error {
	// Glue limits the archived versions of a table, and each commit would add one.
	r := request{TableInput: &t, VersionID: t.VersionID, SkipArchive: true}
	t.VersionID = "" // a TableInput has none
	return c.call(ctx, "UpdateTable", r, &struct{}{})
}

// Delete removes a table, if it exists. Its files stay.
func (c *Client) Delete(ctx context.Context, name string) error {
	err := c.call(ctx, "DeleteTable", request{Name: name}, &struct{}{})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// explainNotFound adds the remedy to the error of an operation that needs only the database.
func (c *Client) explainNotFound(err error) error {
	if errors.Is(err, ErrNotFound) {
		return fmt.Errorf("%w: create the database %s in %s, or correct %s", err, c.address.Database, c.address.Region,
			config.TableGlue)
	}
	return err
}

func (c *Client) call(ctx context.Context, operation string, r request, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	response, err := c.send(ctx, operation, r)
	if err != nil {
		return fmt.Errorf("glue:%s at %s: %w (check that Glue is up, and the region, endpoint and profile of %s)",
			operation, c.address.Endpoint, urls.Cause(err), config.TableGlue)
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		refusal := readError(operation, response)
		c.keys.Drop(refusal)
		return refusal
	}

	// An operation without a result may have no body.
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(result)
	if _, hasNone := result.(*struct{}); err == nil || hasNone && errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("glue:%s at %s: read the response: %w", operation, c.address.Endpoint, err)
}

func (c *Client) send(ctx context.Context, operation string, r request) (*http.Response, error) {
	r.DatabaseName = c.address.Database
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, c.address.Endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	post.Header.Set("Content-Type", "application/x-amz-json-1.1")
	post.Header.Set("X-Amz-Target", "AWSGlue."+operation)

	keys, err := c.keys.Retrieve(ctx)
	if err != nil {
		return nil, fmt.Errorf("no AWS credentials: %w", err)
	}
	sum := sha256.Sum256(body)
	err = c.signer.SignHTTP(ctx, keys, post, hex.EncodeToString(sum[:]), "glue", c.address.Region, time.Now())
	if err != nil {
		return nil, err
	}
	return c.http.Do(post)
}

// readError decodes an error of AWS's JSON protocol, in which a code may look like "namespace#Code:URI".
func readError(operation string, response *http.Response) *Error {
	var body struct {
		Type    string `json:"__type"`
		Message string
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, maxErrorBytes)).Decode(&body) // a proxy's page has neither

	code, _, _ := strings.Cut(cmp.Or(response.Header.Get("X-Amzn-Errortype"), body.Type), ":")
	code = code[strings.LastIndex(code, "#")+1:]
	return &Error{Operation: operation, Code: cmp.Or(code, response.Status),
		Message: cmp.Or(body.Message, "no message")}
}
