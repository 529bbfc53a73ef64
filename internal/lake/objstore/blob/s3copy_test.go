package blob

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestACopyWithinS3NamesItsSourceAndReportsFailures(t *testing.T) {
	b, _ := openUnwrapped(t, &fakeS3{instead: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		expect.Equal(t, r.Method+" "+r.URL.Path, "PUT /bucket/lake/t/new")
		if r.Header.Get("X-Amz-Copy-Source") != "old/p%3Da%20b%2B%252F/f" {
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
			return
		}
		fmt.Fprint(w, "<CopyObjectResult></CopyObjectResult>")
	})})

	expect.NoError(t, b.CopyWithinS3(t.Context(), "old/p=a b+%2F/f", "t/new"))
	expect.Error(t, b.CopyWithinS3(t.Context(), "old/missing", "t/new"), "copy to t/new: "+objstore.ErrNotFound.Error())

	azure := &Bucket{objects: escaped{service: azureService{}}}
	expect.Error(t, azure.CopyWithinS3(t.Context(), "old/f", "t/new"), errors.ErrUnsupported.Error())
}
