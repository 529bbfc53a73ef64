package blob

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"

	gblob "gocloud.dev/blob"
	"gocloud.dev/blob/azureblob"
	"gocloud.dev/blob/s3blob"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/cloud"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/s3"
)

func TestEscapes(t *testing.T) {
	azure := escaped{odd: azureOdd}
	for name, want := range map[string][]string{
		"t/day=1/a.parquet": {"t/day=1/a.parquet"},
		"t/at=10%3A30/a":    {"t/at=10%3A30/a", "t/at=10__0x25__3A30/a"},
		"t/p=etc../ä":       {"t/p=etc../ä", "t/p=etc..__0x2f__ä"},
		"t/p=__0x41__/a":    {"t/p=__0x41__/a", "t/p=__0x5f___0x41__/a"},
		"t/p=__0x25__/a":    {"t/p=__0x5f___0x25__/a"},
		"t/a\\b\n":          {"t/a__0x5c__b__0xa__"},
	} {
		if got := azure.names(name); !slices.Equal(got, want) {
			t.Errorf("%q is stored as %q, want %q", name, got, want)
		}
		for _, stored := range want {
			if got := azure.unescape(stored); got != name {
				t.Errorf("%q is listed as %q, want %q", stored, got, name)
			}
		}
	}
}

// Objects get their own names, and those that gocloud.dev has written stay whole.
func TestRealNames(t *testing.T) {
	for kind, odd := range map[string]string{"azure": "10%3A30", "minio": "etc.."} {
		t.Run(kind, func(t *testing.T) {
			b, earlier := openWithEarlier(t, kind)
			ctx, raw := t.Context(), &Bucket{objects: b.objects.(escaped).service}
			old := "t/p=" + odd + "/a"
			fresh := "t/p=" + odd + "/b"
			commit := odd + "/_delta_log/0"
			err := errors.Join(earlier.Put(ctx, old, []byte("old")), earlier.Put(ctx, commit, nil),
				b.Put(ctx, fresh, []byte("new")), b.Put(ctx, "t/p=z/c", nil), b.Put(ctx, odd+"/data", nil), b.PutIfAbsent(ctx, commit+"1", nil))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := raw.Stat(ctx, fresh); err != nil {
				t.Errorf("other readers: %v", err)
			}

			for _, key := range []string{odd + "/data", commit + "1"} {
				if _, err := earlier.Stat(ctx, key); err != nil {
					t.Errorf("a table has left its folder: %v", err)
				}
			}

			if data, err := b.ReadRange(ctx, old, 1, -1); string(data) != "ld" {
				t.Errorf("read %q: %v", data, err)
			}
			for _, key := range []string{old, fresh, commit} {
				if err := b.PutIfAbsent(ctx, key, nil); !errors.Is(err, objstore.ErrExists) {
					t.Errorf("%s is written again: %v", key, err)
				}
			}

			lists := func(prefix, after string, want ...string) {
				t.Helper()
				if got, err := listAll(ctx, b, prefix, after); err != nil || !slices.Equal(got, want) {
					t.Errorf("%q after %q has %q, want %q: %v", prefix, after, got, want, err)
				}
			}

			lists("t/", "", old, fresh, "t/p=z/c")
			lists("t/", old, fresh, "t/p=z/c")
			lists(strings.TrimSuffix(old, "a"), "", old, fresh)
			lists(odd+"/_delta_log/", commit, commit+"1")
			if err := errors.Join(b.Delete(ctx, old), b.Delete(ctx, fresh)); err != nil {
				t.Fatal(err)
			}
			lists("t/", "", "t/p=z/c")
		})
	}
}

// openWithEarlier starts a server, and opens its bucket directly and through gocloud.dev.
func openWithEarlier(t *testing.T, kind string) (b, earlier *Bucket) {
	t.Helper()
	var server interface {
		Env() map[string]string
		URL(prefix string) string
	}

	open := OpenS3
	if kind == "azure" {
		server, open = cloud.Start(t, kind), OpenAzure
	} else {
		server = s3.Start(t, kind)
	}

	for k, v := range server.Env() {
		t.Setenv(k, v)
	}
	u, err := url.Parse(server.URL(""))
	if err != nil {
		t.Fatal(err)
	}

	b, err = open(t.Context(), u)
	if err != nil {
		t.Fatal(err)
	}

	var g *gblob.Bucket
	switch s := b.objects.(escaped).service.(type) {
	case s3Service:
		g, err = s3blob.OpenBucket(t.Context(), s.client, u.Host, nil)
	case azureService:
		g, err = azureblob.OpenBucket(t.Context(), s.client, nil)
	}

	if err != nil {
		t.Fatal(err)
	}
	return b, newPortable(g, "earlier", "")
}

func TestUnderWhichNamesAnObjectMayBeStored(t *testing.T) {
	for _, c := range []struct{ odd, name, want string }{
		{"", "_a/b c..d", "[_a/b c..d]"},
		{"", "a../b", "[a../b a..__0x2f__b]"},
		{"", "a\n", "[a__0xa__]"},
		{"", "__0xa__", "[__0x5f___0xa__]"},
		{"#", `a#\`, `[a#\ a__0x23__\]`},
		{`\`, `a\`, "[a__0x5c__]"},
		{"\x7f", "a\x7f", "[a__0x7f__]"},
	} {
		expect.Prints(t, escaped{odd: c.odd}.names(c.name), c.want, c.name)
	}
}
