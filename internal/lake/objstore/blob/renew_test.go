package blob

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/testkit/expect"
)

// MinIO refuses expired keys as unknown ones, so they must not be sent.
func TestAnOutageOfSTSIsTemporary(t *testing.T) {
	var isDown atomic.Bool
	sts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if isDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>k</AccessKeyId>"+
			"<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration></Credentials>"+
			"</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>", time.Now().Add(30*time.Second).UTC().Format(time.RFC3339))
	}))
	defer sts.Close()

	openUnwrapped(t, &fakeS3{refuse: func(string) string {
		if isDown.Load() {
			return "InvalidAccessKeyId"
		}
		return ""
	}})

	token := filepath.Join(t.TempDir(), "token")
	expect.NoError(t, os.WriteFile(token, []byte("token"), 0o600))
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", token)
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::111122223333:role/writer")
	t.Setenv("AWS_ENDPOINT_URL_STS", sts.URL)
	t.Setenv("AWS_MAX_ATTEMPTS", "1")

	b := expect.Must(OpenS3(t.Context(), expect.Must(url.Parse("s3://bucket/lake"))))
	expect.NoError(t, b.Put(t.Context(), "a", []byte("1")))

	isDown.Store(true)
	err := b.Put(t.Context(), "a", []byte("2"))
	expect.Error(t, err, "STS")
	expect.Equal(t, retry.Temporary(err), true, err)

	isDown.Store(false)
	expect.NoError(t, b.Put(t.Context(), "a", []byte("3")))
}
