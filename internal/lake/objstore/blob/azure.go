package blob

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/to"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	azblob "github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"sluice.io/sluice/internal/lake/objstore"
)

// OpenAzure opens azblob://container/prefix. The account comes from AZURE_STORAGE_ACCOUNT, and the credentials from
// AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN, AZURE_STORAGE_CONNECTION_STRING or the default chain. Parameters are
// timeout and those of gocloud.dev/blob/azureblob (domain, protocol, cdn, localemu, storage_account).
func OpenAzure(ctx context.Context, u *url.URL) (*Bucket, error) {
	fail := func(err error) (*Bucket, error) { return nil, fmt.Errorf("open %s: %w", nameOf(u), err) }
	if u.Host == "" {
		return fail(errNoBucket)
	}

	q := u.Query()
	timeout, err := takeTimeout(q)
	if err != nil {
		return fail(err)
	}

	client, err := azureClient(q, u.Host, timeout)
	if err != nil {
		return fail(err)
	}
	return &Bucket{url: nameOf(u), objects: escaped{azureService{client}, azureOdd}, prefix: folderOf(u.Path)}, nil
}

// azureOdd are the characters that gocloud.dev escapes on Azure.
const azureOdd = "\"#%?\\\x7f"

// azureClient returns the client of a container in the service that the parameters of a lake's URL name.
func azureClient(parameters url.Values, name string, timeout time.Duration) (*container.Client, error) {
	at, err := azureServiceURL(parameters)
	if err != nil {
		return nil, err
	}

	token := os.Getenv("AZURE_STORAGE_SAS_TOKEN")
	if token != "" { // whoever may set a lake's URL must not be able to send the token elsewhere
		own, err := azureServiceURL(nil)
		if err != nil {
			return nil, err
		}
		if own.Scheme != at.Scheme || !strings.EqualFold(own.Host, at.Host) {
			return nil, errors.New("the URL refers to a different service than the one that AZURE_STORAGE_SAS_TOKEN is for: remove its " +
				"parameters, and set AZURE_STORAGE_ACCOUNT and AZURE_STORAGE_DOMAIN")
		}
	}

	t := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: idleConnections,
		IdleConnTimeout:     90 * time.Second,
		DialContext:         (&net.Dialer{Timeout: timeout}).DialContext,
		TLSHandshakeTimeout: timeout,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, Renegotiation: tls.RenegotiateFreelyAsClient},
	}

	pingIdle(t, timeout)
	client := watched{(&http.Client{Transport: t}).Do, timeout}
	o := &container.ClientOptions{Transport: client, PerCallPolicies: []policy.Policy{apiVersion{}, startFrom{}}}
	containerURL := at.JoinPath(name).String()
	account, key := os.Getenv("AZURE_STORAGE_ACCOUNT"), os.Getenv("AZURE_STORAGE_KEY")

	connection := cmp.Or(os.Getenv("AZURE_STORAGE_CONNECTION_STRING"), os.Getenv("AZURE_STORAGEBLOB_CONNECTIONSTRING"))
	switch {
	case account != "" && key != "":
		shared, err := container.NewSharedKeyCredential(account, key)
		if err != nil {
			return nil, fmt.Errorf("AZURE_STORAGE_KEY: %w", err)
		}
		return container.NewClientWithSharedKeyCredential(containerURL, shared, o)
	case token != "":
		return container.NewClientWithNoCredential(containerURL, o)
	case connection != "":
		return container.NewClientFromConnectionString(connection, name, o)
	}

	found, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
		Transport: client})
	if err != nil {
		return nil, err
	}
	return container.NewClient(containerURL, found, o)
}

// azureAPIVersion has all features that Sluice uses. The SDK's own is always the newest, which Azurite may not accept yet.
const azureAPIVersion = "2026-02-06"

// apiVersion sets azureAPIVersion. The SDK's option for that does not work with Blob Storage.
type apiVersion struct{}

// Do implements policy.Policy.
func (apiVersion) Do(r *policy.Request) (*http.Response, error) {
	const name = "x-ms-version"
	maps.DeleteFunc(r.Raw().Header, func(key string, _ []string) bool { return strings.EqualFold(key, name) })
	r.Raw().Header.Set(name, azureAPIVersion)
	return r.Next()
}

// startFrom adds the name at which a listing begins to its requests, from the context. The SDK has an option for that,
// but does not send it (azblob 1.8.0).
type startFrom struct{}

// Do implements policy.Policy.
func (startFrom) Do(r *policy.Request) (*http.Response, error) {
	if name, _ := r.Raw().Context().Value(startFrom{}).(string); name != "" {
		r.Raw().URL.RawQuery += "&startFrom=" + strings.ReplaceAll(url.QueryEscape(name), "+", "%20")
	}
	return r.Next()
}

// azureService is a container of Azure Blob Storage.
type azureService struct{ client *container.Client }

var azureHeaders = &azblob.HTTPHeaders{BlobContentType: new(contentType)}

func (s azureService) read(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	r, err := s.client.NewBlobClient(name).DownloadStream(ctx,
		&azblob.DownloadStreamOptions{Range: azblob.HTTPRange{Offset: offset, Count: max(length, 0)}})
	return r.Body, err
}

func (s azureService) stat(ctx context.Context, name string) (objstore.Info, error) {
	p, err := s.client.NewBlobClient(name).GetProperties(ctx, nil)
	return objstore.Info{Size: valueOf(p.ContentLength), ModTime: valueOf(p.LastModified)}, err
}

func (s azureService) upload(ctx context.Context, name string, r io.Reader) error {
	first, err := nextPart(r, nil)
	if err != nil {
		return err
	}

	client := s.client.NewBlockBlobClient(name)
	if first.last() {
		_, err = client.Upload(ctx, streaming.NopCloser(first), &blockblob.UploadOptions{HTTPHeaders: azureHeaders})
		return err
	}
	parts, release := reserveParts(maxParts)
	defer release()

	_, err = client.UploadStream(ctx, io.MultiReader(first, r),
		&blockblob.UploadStreamOptions{BlockSize: partSize, Concurrency: parts, HTTPHeaders: azureHeaders})
	return err
}

func (s azureService) putIfAbsent(ctx context.Context, name string, data []byte) error {
	// A second attempt of the SDK would find the object of the first, and report it as another writer's (D3).
	ctx = policy.WithRetryOptions(ctx, policy.RetryOptions{MaxRetries: -1})
	absent := &azblob.AccessConditions{ModifiedAccessConditions: &azblob.ModifiedAccessConditions{IfNoneMatch: to.Ptr(azcore.ETagAny)}}
	_, err := s.client.NewBlockBlobClient(name).Upload(ctx, streaming.NopCloser(bytes.NewReader(data)),
		&blockblob.UploadOptions{HTTPHeaders: azureHeaders, AccessConditions: absent})
	return err
}

func (s azureService) list(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		ctx := context.WithValue(ctx, startFrom{}, after)
		pages := s.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{
			Prefix:     &prefix,
			MaxResults: to.Ptr[int32](pageSize),
			Include:    container.ListBlobsInclude{Metadata: true},
		}) // metadata reveals folders

		for pages.More() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				yield(objstore.Info{}, err)
				return
			}

			for _, item := range valueOf(page.Segment).BlobItems {
				p := valueOf(item.Properties)
				info := objstore.Info{Key: valueOf(item.Name), Size: valueOf(p.ContentLength), ModTime: valueOf(p.LastModified)}
				if !isAzureFolder(item) && !yield(info, nil) {
					return
				}
			}
		}
	}
}

// isAzureFolder reports whether an item is the marker of a folder. In Azure Data Lake Storage Gen2 the marker has the
// name of the folder and cannot be deleted while the folder has objects.
func isAzureFolder(item *container.BlobItem) bool {
	for name, v := range item.Metadata {
		if strings.EqualFold(name, "hdi_isfolder") && strings.EqualFold(valueOf(v), "true") {
			return true
		}
	}
	return strings.EqualFold(valueOf(valueOf(item.Properties).ResourceType), "directory")
}

func (s azureService) remove(ctx context.Context, name string) error {
	_, err := s.client.NewBlobClient(name).Delete(ctx, nil)
	return err
}

func (azureService) close() error { return nil }
