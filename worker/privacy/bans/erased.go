package bans

import (
	"context"
	"strings"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/internal/lake/objstore"
)

// HasErasures reports whether rows of a topic were ever erased from a lake.
func HasErasures(ctx context.Context, lake objstore.Bucket, topic string) (bool, error) {
	for info, err := range lake.List(ctx, bansFolder(topic), "") {
		if err != nil || !strings.HasSuffix(info.Key, columnBanSuffix) {
			return err == nil, err
		}
	}
	return false, nil
}

// Load returns the bans of a topic, or nil if nothing was erased from it.
func Load(ctx context.Context, lake objstore.Bucket, topic string) (*Bans, error) {
	return new(banCache).load(ctx, lake, topic)
}

// HasKeys reports whether any record key is banned.
func (b *Bans) HasKeys() bool { return len(b.keys) > 0 }

// Until returns the time up to which the changes with a record key are banned, in milliseconds since 1970. b may be nil.
func (b *Bans) Until(key []byte) (ms int64, banned bool) {
	if b == nil {
		return 0, false
	}
	bans := b.keys[xxh3.Hash(key)]
	for _, k := range bans {
		ms = max(ms, k.UntilMs)
	}
	return ms, len(bans) > 0
}
