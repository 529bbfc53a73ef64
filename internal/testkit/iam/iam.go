// Package iam stands in for AWS in tests: it checks signatures of version 4 without the SDK's code, and lets a user
// assume a role.
package iam

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// What the stand-in knows: a region, the access key of a user, and a role with the access key of its sessions.
const (
	Region  = "eu-west-3"
	UserKey = "AKIDUSER"
	Role    = "arn:aws:iam::111122223333:role/reader"
	RoleKey = "ASIDROLE"

	roleToken = "session-of-the-role"
)

var secrets = map[string]string{UserKey: "secret/of+the/user", RoleKey: "secret/of+the/role"}

// Start gives the process the user's keys and no other source of credentials, and directs all requests of the SDK to
// an STS on loopback. No name server is asked until the test ends, so that a mistake cannot reach AWS.
func Start(tb testing.TB) {
	tb.Helper()
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse := func(code string) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code><Message>refused</Message></Error></ErrorResponse>", code)
		}

		switch key, err := Signer(r, "sts"); {
		case err != nil:
			refuse("SignatureDoesNotMatch")
		case key != UserKey || r.PostFormValue("RoleArn") != Role:
			refuse("AccessDenied")
		default:
			fmt.Fprintf(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey>"+
				"<SessionToken>%s</SessionToken><Expiration>%s</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>",
				RoleKey, secrets[RoleKey], roleToken, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
		}
	}))

	tb.Cleanup(sts.Close)
	resolver := net.DefaultResolver
	tb.Cleanup(func() { net.DefaultResolver = resolver })
	net.DefaultResolver = &net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("this test must stay on loopback")
		},
	}

	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			tb.Setenv(name, "")
		}
	}

	none := filepath.Join(tb.TempDir(), "none")
	for name, v := range map[string]string{
		"AWS_EC2_METADATA_DISABLED":   "true",
		"AWS_ENDPOINT_URL":            sts.URL,
		"AWS_CONFIG_FILE":             none,
		"AWS_SHARED_CREDENTIALS_FILE": none,
		"AWS_ENDPOINT_URL_STS":        sts.URL, // the role of a profile heeds only this one
		"AWS_REGION":                  Region,
		"AWS_ACCESS_KEY_ID":           UserKey,
		"AWS_SECRET_ACCESS_KEY":       secrets[UserKey],
	} {
		tb.Setenv(name, v)
	}
}

var authorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=(\S+), SignedHeaders=(\S+), Signature=(\S+)$`)

// Signer returns the access key that has signed a request to a service in Region, in a header or in the URL.
func Signer(r *http.Request, service string) (key string, err error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
	}

	query := r.URL.Query()
	get := query.Get
	credential := get("X-Amz-Credential")
	names := get("X-Amz-SignedHeaders")
	signature := get("X-Amz-Signature")

	if m := authorization.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		credential = m[1]
		names = m[2]
		signature = m[3]
		get = r.Header.Get
	}

	query.Del("X-Amz-Signature")
	at, err := time.Parse("20060102T150405Z", get("X-Amz-Date"))
	if err != nil || time.Since(at).Abs() > 15*time.Minute {
		return "", errors.New("the signature has expired")
	}
	key, _, _ = strings.Cut(credential, "/")
	if secrets[key] == "" || (key == RoleKey) != (get("X-Amz-Security-Token") == roleToken) {
		return "", errors.New("the security token is invalid")
	}

	var headers strings.Builder
	for name := range strings.SplitSeq(names, ";") {
		value := r.Header.Get(name)
		if name == "host" {
			value = r.Host
		}
		headers.WriteString(name + ":" + value + "\n")
	}

	canonical := fmt.Sprintf("%s\n%s\n%s\n%s\n%s\n%x", r.Method, r.URL.EscapedPath(), strings.ReplaceAll(query.Encode(), "+", "%20"),
		headers.String(),
		names, sha256.Sum256(body))
	scope := []string{at.Format("20060102"), Region, service, "aws4_request"}
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", get("X-Amz-Date"), strings.Join(scope, "/"), sha256.Sum256([]byte(canonical)))
	sum := []byte("AWS4" + secrets[key])
	for _, part := range append(scope, text) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}

	if hex.EncodeToString(sum) != signature {
		return "", errors.New("the signature does not match")
	}
	return key, nil
}
