// Package stores opens a lake by its URL. It is the only package that knows all kinds of stores.
package stores

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/blob"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/retry"
	"sluice.io/sluice/internal/sys/testhook"
)

var (
	memMu sync.Mutex
	mems  = map[string]*mem.Bucket{}
)

// Open opens the location rawURL:
//
//	/data/lake, file:///data/lake     a local folder; a relative path starts at the working folder
//	s3://bucket/prefix?region=…       Amazon S3 and compatible stores (blob.OpenS3)
//	gs://bucket/prefix                Google Cloud Storage (blob.OpenGCS)
//	azblob://container/prefix         Azure Blob Storage (blob.OpenAzure)
//	mem://name                        memory of this process, for trials and tests; the same name is the same bucket
//
// Open sends no request, so an error is about the URL or the configuration. Reads of remote stores are repeated after
// temporary errors, and if they are slow.
func Open(ctx context.Context, rawURL string) (objstore.Bucket, error) {
	return testhook.Or(ctx, open)(ctx, rawURL)
}

func open(ctx context.Context, rawURL string) (objstore.Bucket, error) {
	scheme, rest, ok := strings.Cut(rawURL, ":")
	if !ok || len(scheme) < 2 || strings.ContainsAny(scheme, "/\\.") { // C:\lake has no scheme
		if rawURL == "" {
			return nil, fmt.Errorf("open lake: the URL is empty")
		}
		return file.Open(rawURL)
	}

	scheme = strings.ToLower(scheme)
	switch scheme {
	case "file":
		path, err := filePath(rest)
		if err != nil {
			return nil, fmt.Errorf("open lake %s: %w", rawURL, err)
		}
		return file.Open(path)
	case "mem":
		name := strings.Trim(rest, "/")
		memMu.Lock()
		defer memMu.Unlock()
		if mems[name] == nil {
			mems[name] = mem.New(name)
		}
		return mems[name], nil
	}

	u, err := url.Parse(rawURL)
	if err != nil {
		return nil, fmt.Errorf("open lake: %w", err)
	}
	if u.User != nil {
		return nil, fmt.Errorf("open lake %s://%s%s: a lake's URL is displayed and stored verbatim, so it must not contain credentials; pass "+
			"them to the process as you would to the storage provider's tools", scheme, u.Host, u.Path)
	}

	var b objstore.Bucket
	switch scheme {
	case "s3", "s3a":
		b, err = blob.OpenS3(ctx, u)
	case "gs":
		b, err = blob.OpenGCS(ctx, u)
	case "azblob":
		b, err = blob.OpenAzure(ctx, u)
	default:
		return nil, fmt.Errorf("open lake %s://…: unsupported storage type (use a path, file, s3, gs, azblob)", scheme)
	}

	if err != nil {
		return nil, err
	}
	return retry.Wrap(blob.Guard(b), retry.Options{Hedge: true}), nil
}

// filePath returns the path that follows "file:".
func filePath(rest string) (string, error) {
	if after, ok := strings.CutPrefix(rest, "//"); ok {
		host, path, _ := strings.Cut(after, "/")
		if host != "" && host != "localhost" {
			return "", fmt.Errorf("it specifies the host %q; write a local directory as file:///directory", host)
		}
		rest = "/" + path
	}

	path, err := url.PathUnescape(rest)
	if err != nil {
		return "", err
	}
	if path == "" {
		return "", fmt.Errorf("it does not specify a directory")
	}
	return filepath.FromSlash(path), nil
}
