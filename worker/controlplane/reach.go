package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// Connectors may have lakes of their own. A request that looks at all lakes first finds out which of them answer, so that one that is down
// neither fails nor blocks the others.

const (
	probeTimeout = 5 * time.Second
	// A lake that has not answered within probeTimeout gets only silentTimeout for the next silentFor, so that few requests wait long.
	silentTimeout, silentFor = 500 * time.Millisecond, time.Minute
	parallelProbes           = 16
)

// outages has the reason for each lake that cannot be read, by its URL in the configuration.
type outages map[string]error

// silentLakes has the times at which lakes have exceeded probeTimeout. It is safe for concurrent use.
type silentLakes struct {
	mu    sync.Mutex
	since map[string]time.Time
}

func (s *silentLakes) timeout(lake string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	maps.DeleteFunc(s.since, func(_ string, at time.Time) bool { return time.Since(at) > silentFor })
	if _, isSilent := s.since[lake]; isSilent {
		return silentTimeout
	}
	return probeTimeout
}

func (s *silentLakes) add(lake string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.since == nil {
		s.since = map[string]time.Time{}
	}
	s.since[lake] = time.Now()
}

// lakePrefixes returns the lakes of the node and of all connectors, each with a prefix that the node may list and that has few objects.
func (cs *Connectors) lakePrefixes() map[string]string {
	prefixes := map[string]string{cs.Defaults.LakeURL: lakeformat.ErasuresDue}
	for _, w := range cs.writers(cs.Cluster.Connectors()) {
		lake := lakeOf(w.Claims)
		if i := slices.IndexFunc(w.Claims, func(c lineage.Claim) bool { return c.IsTable() }); i >= 0 {
			prefixes[lake] = w.Claims[i].Path + "/_delta_log/_last_checkpoint"
		} else if prefixes[lake] == "" {
			prefixes[lake] = lakeformat.ErasuresDue
		}
	}

	delete(prefixes, "") // Sources have no lake, and a node need not have one.
	return prefixes
}

// findOutages returns the lakes that cannot be read while others can. If there are no others, requests fail with their own errors.
func (cs *Connectors) findOutages(ctx context.Context) outages {
	prefixes := cs.lakePrefixes()
	if len(prefixes) < 2 {
		return nil
	}

	down := outages{}
	var mu sync.Mutex
	probes, ctx := guard.WithContext(ctx)
	probes.SetLimit(parallelProbes)

	for lake, prefix := range prefixes {
		probes.Go(func() error {
			if err := cs.probe(ctx, lake, prefix); err != nil {
				mu.Lock()
				defer mu.Unlock()
				down[lake] = fmt.Errorf("the lake %s cannot be read: %w", cs.shownLake(ctx, lake), err)
			}
			return nil
		})
	}

	if err := probes.Wait(); err != nil {
		return nil
	}
	if len(down) == len(prefixes) {
		return nil
	}
	return down
}

func (cs *Connectors) probe(ctx context.Context, lake, prefix string) error {
	b, err := cs.Lake(ctx, lake)
	if err != nil {
		return err
	}

	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, cs.silent.timeout(lake))
	defer cancel()

	for _, err := range b.List(ctx, prefix, "") {
		if err != nil && time.Since(began) >= probeTimeout {
			cs.silent.add(lake)
		}
		return err
	}
	return nil
}

// shownLake returns the URL of a lake without secrets, even if it cannot be opened.
func (cs *Connectors) shownLake(ctx context.Context, lake string) string {
	if b, err := cs.Lake(ctx, lake); err == nil {
		return b.URL()
	}

	u, err := url.Parse(lake)
	if err != nil {
		return "(invalid URL)"
	}
	return cmp.Or(u.Scheme, "file") + "://" + u.Host + strings.TrimRight(u.Path, "/")
}

// err returns the reasons for all outages, or nil.
func (o outages) err() error { return errors.Join(slices.Collect(maps.Values(o))...) }

// unreachableReaders implements erase.Options.UnreachableReaders.
func (cs *Connectors) unreachableReaders(ctx context.Context, topics []string) (names []string) {
	down := cs.findOutages(ctx)
	if len(down) == 0 {
		return nil
	}

	// The configuration decides, since a connector whose lake is down may not have found its topics.
	for _, c := range cs.Cluster.Connectors() {
		cfg, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
		if err == nil && down[cfg.LakeURL] != nil && slices.ContainsFunc(topics, cfg.Reads) {
			names = append(names, c.Name)
		}
	}
	return names
}
